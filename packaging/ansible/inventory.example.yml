storage:
  vars:
    storage_repository: https://packages.example.org/storage
    storage_repository_key: "{{ inventory_dir }}/storage.asc"
    storage_open_firewall: true
  hosts:
    node1:
      storage_address: 10.0.0.11
      storage_location: { rack: r1 }
      storage_disks: [/dev/disk/by-id/wwn-0x5000c500a1b2c301]
    node2:
      storage_address: 10.0.0.12
      storage_location: { rack: r2 }
      storage_disks: [/dev/disk/by-id/wwn-0x5000c500a1b2c302]
    node3:
      storage_address: 10.0.0.13
      storage_location: { rack: r3 }
      storage_disks: [/dev/disk/by-id/wwn-0x5000c500a1b2c303]
