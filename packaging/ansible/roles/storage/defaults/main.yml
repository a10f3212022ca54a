# Where the package comes from: the URL of a folder that 'packaging/build --sign' has made, and the path of its file
# storage.asc on the control machine. Or the path of a .deb or .rpm file there. Give whole paths.
storage_repository: ""
storage_repository_key: ""
storage_package: ""

# The inventory group with all nodes of this cluster. A cluster is created only if none of them belongs to one.
storage_group: storage

# These count when a node joins. Later changes are made with 'storage join' on the node.
storage_address: "{{ ansible_facts.default_ipv4.address }}"
storage_location: {}
storage_monitors: 3
storage_join_options: []

# Whether a running firewalld or ufw is told to let everybody reach the node's ports. For firewalld you can name a zone.
storage_open_firewall: false
storage_firewall_zone: ""

# The disks that are to have OSDs, and options of 'storage osd add', such as [--encrypt]. No disk is ever wiped.
storage_disks: []
storage_disk_options: []

# The folder on the control machine that gets a new cluster's recovery file, and the password of its dashboard.
storage_secrets: "{{ inventory_dir }}/storage-secrets"
