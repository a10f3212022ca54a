- name: Check the variables
  ansible.builtin.assert:
    quiet: true
    that:
      - storage_package | length > 0 or (storage_repository | length > 0 and storage_repository_key | length > 0)
      - inventory_hostname in groups[storage_group]
      - "'--wipe' not in storage_disk_options"
    fail_msg: >-
      Set storage_package, or storage_repository and storage_repository_key; put this host into the group
      {{ storage_group }}; and wipe disks only by hand.

- name: Install the package
  ansible.builtin.import_tasks: install.yml

- name: Open the firewall
  ansible.builtin.import_tasks: firewall.yml
  when: storage_open_firewall | bool and not ansible_check_mode

- name: Create or join the cluster
  ansible.builtin.import_tasks: join.yml
  when: not ansible_check_mode

- name: Give the cluster the disks
  ansible.builtin.command:
    argv: "{{ ['storage', 'osd', 'add', '--json', '--may-exist'] + storage_disk_options + storage_disks }}"
  when: storage_disks | length > 0
  register: storage_added
  changed_when: storage_added.rc == 0 and storage_added.stdout | from_json | length > 0
