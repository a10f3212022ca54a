galaxy_info:
  author: Storage contributors
  description: Installs Storage, creates or joins a cluster, and gives it disks.
  license: Apache-2.0
  min_ansible_version: "2.14"
dependencies: []
