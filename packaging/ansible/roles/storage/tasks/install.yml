- name: Look for the program
  ansible.builtin.stat:
    path: /usr/lib/storage/package/storage
  register: storage_program

# Upgrades go node by node, with 'storage upgrade next'. So a node that has the package keeps its version.
- name: Install from a file
  when: storage_package | length > 0 and not storage_program.stat.exists and not ansible_check_mode
  block:
    - name: Make a folder for the package
      ansible.builtin.tempfile:
        state: directory
      register: storage_download
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ storage_package }}"
        dest: "{{ storage_download.path }}/"
        mode: "0644"
      register: storage_copied
    - name: Install the .deb file
      # The module for apt would leave out the recommended packages.
      ansible.builtin.shell: apt-get update && apt-get install -y {{ storage_copied.dest | quote }}
      environment:
        DEBIAN_FRONTEND: noninteractive
      changed_when: true
      when: ansible_facts.pkg_mgr == 'apt'
    - name: Install the .rpm file
      ansible.builtin.dnf:
        name: "{{ storage_copied.dest }}"
        disable_gpg_check: true
      when: ansible_facts.pkg_mgr != 'apt'
  always:
    - name: Remove the copy
      ansible.builtin.file:
        path: "{{ storage_download.path }}"
        state: absent
      when: storage_download.path is defined

- name: Install from the repository
  when: storage_package | length == 0
  block:
    - name: Trust the repository's key
      ansible.builtin.copy:
        src: "{{ storage_repository_key }}"
        dest: /etc/storage-repository.asc
        mode: "0644"
    - name: Add the repository to apt
      ansible.builtin.copy:
        content: |
          deb [signed-by=/etc/storage-repository.asc] {{ storage_repository }}/deb ./
        dest: /etc/apt/sources.list.d/storage.list
        mode: "0644"
      when: ansible_facts.pkg_mgr == 'apt'
    - name: Add the repository to dnf
      ansible.builtin.yum_repository:
        name: storage
        description: Storage
        baseurl: "{{ storage_repository }}/rpm"
        gpgkey: file:///etc/storage-repository.asc
        gpgcheck: true
        repo_gpgcheck: true
      when: ansible_facts.pkg_mgr != 'apt'
    - name: Install the package storage
      ansible.builtin.package:
        name: storage
        state: present
        update_cache: true
      when: not storage_program.stat.exists and not ansible_check_mode
