# The package has the service for firewalld and the profile for ufw. A firewall that is off stays off.
- name: Let firewalld admit the service storage
  vars:
    zone: "{{ ('--zone=' ~ storage_firewall_zone) | quote if storage_firewall_zone else '' }}"
  ansible.builtin.shell: |
    set -e
    firewall-cmd --state >/dev/null 2>&1 || exit 0
    firewall-cmd --get-services | tr ' ' '\n' | grep -qx storage || firewall-cmd --quiet --reload
    for when in --permanent ''; do
        if ! firewall-cmd --quiet $when {{ zone }} --query-service=storage; then
            firewall-cmd $when {{ zone }} --add-service=storage
        fi
    done
  register: storage_firewalld
  changed_when: storage_firewalld.stdout | length > 0

- name: Let ufw admit the profile Storage
  ansible.builtin.shell: |
    ufw status 2>/dev/null | grep -qx 'Status: active' || exit 0
    ufw allow Storage
  environment:
    LC_ALL: C
  register: storage_ufw
  changed_when: "'Rule added' in storage_ufw.stdout"
