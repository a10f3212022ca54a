- name: Read the recovery file
  ansible.builtin.slurp:
    src: "{{ storage_recovery_file }}"
  register: storage_recovery_content
  no_log: true

- name: Make the folder for the secrets
  ansible.builtin.file:
    path: "{{ storage_secrets }}"
    state: directory
    mode: "0700"
  delegate_to: localhost
  become: false

- name: Keep that file and the dashboard's password
  ansible.builtin.copy:
    content: "{{ item.value }}"
    dest: "{{ storage_secrets }}/{{ item.key }}"
    mode: "0600"
    backup: true
  with_dict:
    .gitignore: "*\n"
    recovery.pem: "{{ storage_recovery_content.content | b64decode }}"
    dashboard-password: >-
      {{ (storage_created.stdout | default('{}') | from_json).dashboard_password
      | default("run 'storage dashboard user admin --role admin'") }}
  delegate_to: localhost
  become: false
  no_log: true

- name: Remove the recovery file from the node
  ansible.builtin.file:
    path: "{{ storage_recovery_file }}"
    state: absent
