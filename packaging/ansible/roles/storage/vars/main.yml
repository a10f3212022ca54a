storage_folder: /var/lib/storage
storage_recovery_file: /run/storage-recovery.pem
storage_node_options: >-
  {{ ['--address', storage_address]
  + storage_location.items() | map('join', '=') | map('regex_replace', '^', '--location=') | list
  + storage_join_options }}
