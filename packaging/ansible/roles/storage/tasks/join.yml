# All nodes are asked, also with --limit, so that a new node never founds a second cluster. A node answers "none",
# "founding" after an interrupted 'cluster create', "sponsor" if it can make tokens, or "member".
- name: Ask all nodes whether they belong to a cluster
  ansible.builtin.shell: |
    cd {{ storage_folder }} 2>/dev/null && [ -e node.json ] || { echo none; exit; }
    if ! ls -d mon.* >/dev/null 2>&1; then echo member
    elif ! grep -q '"has_joined": true' node.json; then echo founding
    elif storage token ls >/dev/null 2>&1; then echo sponsor
    else echo member; fi
  delegate_to: "{{ item }}"
  loop: "{{ groups[storage_group] }}"
  changed_when: false
  ignore_unreachable: true
  ignore_errors: true
  run_once: true
  register: storage_found

- name: Sort the answers
  vars:
    answers: "{{ storage_found.results | selectattr('stdout', 'defined') | selectattr('stdout') | list }}"
    begun: "{{ answers | rejectattr('stdout', 'eq', 'none') | list }}"
  ansible.builtin.set_fact:
    storage_is_new: "{{ begun | map(attribute='stdout') | list in [[], ['founding']] }}"
    storage_founder: "{{ (begun | map(attribute='item') | list + ansible_play_batch) | first }}"
    storage_all_answered: "{{ answers | length == groups[storage_group] | length }}"
    storage_sponsors: "{{ answers | selectattr('stdout', 'eq', 'sponsor') | map(attribute='item') | list }}"

- name: Create the cluster
  when: storage_is_new and inventory_hostname == storage_founder
  block:
    - name: Check that no silent node may have a cluster
      ansible.builtin.assert:
        quiet: true
        that: storage_all_answered
        fail_msg: A cluster is created only while all nodes of the group {{ storage_group }} can be reached.
    - name: Make this node the first
      ansible.builtin.command:
        argv: >-
          {{ ['storage', 'cluster', 'create', '--json', '--mons', storage_monitors | string,
          '--recovery-file', storage_recovery_file] + storage_node_options }}
      register: storage_created
      changed_when: true
      failed_when: false
      no_log: true
    - name: Tell why that has failed
      ansible.builtin.fail:
        msg: "{{ storage_created.stderr_lines | last }}"
      when: storage_created.rc != 0

# This also runs after a play that was interrupted just after the creation.
- name: Look for a new recovery file
  ansible.builtin.stat:
    path: "{{ storage_recovery_file }}"
  register: storage_recovery

- name: Move the secrets to the control machine
  ansible.builtin.import_tasks: secrets.yml
  when: storage_recovery.stat.exists

- name: See whether this node has joined
  ansible.builtin.command:
    argv: [grep, -qs, '"has_joined": true', "{{ storage_folder }}/node.json"]
  register: storage_joined
  changed_when: false
  failed_when: false

- name: Join the cluster
  when: storage_joined.rc != 0
  block:
    - name: Check that a node with a monitor answers
      ansible.builtin.assert:
        quiet: true
        that: storage_is_new or storage_sponsors | length > 0
        fail_msg: No node of the group {{ storage_group }} has a monitor with a quorum and can be reached.
    - name: Make a token for this node
      ansible.builtin.command:
        argv: [storage, token, create, --valid, 1h, --uses, "1", --mons, "{{ storage_monitors | string }}"]
      delegate_to: "{{ (storage_sponsors + [storage_founder]) | first }}"
      register: storage_token
      changed_when: true
      failed_when: false
      no_log: true
    # One at a time, in the inventory's order: the first nodes get the monitors.
    - name: Join with that token
      ansible.builtin.command:
        argv: "{{ ['storage', 'join', '-'] + storage_node_options }}"
        stdin: "{{ storage_token.stdout }}"
      when: storage_token.rc == 0
      throttle: 1
      register: storage_joining
      changed_when: true
      failed_when: false
      no_log: true
    - name: Tell why joining has failed
      ansible.builtin.fail:
        msg: "{{ storage_joining.stderr | default(storage_token.stderr) }}"
      when: storage_joining.rc | default(1) != 0
