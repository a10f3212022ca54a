# ansible-playbook -i inventory.yml packaging/ansible/site.yml
- name: Install the nodes of a Storage cluster
  hosts: storage
  strategy: linear
  become: true
  roles:
    - storage
