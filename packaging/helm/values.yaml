# The image that packaging/build makes, under the name that it has in your registry. Empty: storage:VERSION.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# The name by which classes choose the driver. Volumes keep it, so it cannot be changed later.
driverName: csi.storage.cluster

# Where volumes go whose class names no pool. The identity in the Secret has to allow it.
pool: volumes
volumeNamespace: ""

# The Secret that 'storage csi setup --secret-only' prints. A new revision restarts the pods that copy it.
secret:
  name: storage-csi
  revision: ""

# The kubelet's --root-dir.
kubeletDir: /var/lib/kubelet

# Labels that the driver gives to its nodes. Only nodes with these labels get pods that use its volumes.
topology: {}

# The Secrets with passphrases that the controller may read. Without a namespace, the chart's own is meant; without a
# name, every Secret of that namespace.
passphraseSecrets:
  - name: storage-passphrase

# How long a node has to be silent before its volumes are freed, 15s to 1h. Empty: Kubernetes decides alone.
failover:
  after: 15s

# Tells the scheduler how much room the pools have, for classes with the mode WaitForFirstConsumer. It needs a topology,
# and an identity with 'cluster r'.
capacity:
  enabled: false

snapshots:
  enabled: true
  # Needs the group CRDs of external-snapshotter 8.6 or later. While they are missing, no snapshot at all gets ready.
  groups: false
  # Makes a VolumeSnapshotClass, and with groups a VolumeGroupSnapshotClass. Their CRDs have to be installed.
  classes: false
  # Serves changed blocks to backup programs. Needs the CRD SnapshotMetadataService, and a Secret of the type
  # kubernetes.io/tls for the name RELEASE-snapshot-metadata.NAMESPACE.
  metadata:
    enabled: false
    tlsSecret: ""
    # The certificate of the authority that signed it, as PEM.
    caCert: ""

# By name. Each may have default, parameters, reclaimPolicy, volumeBindingMode and mountOptions.
storageClasses:
  storage:
    parameters:
      csi.storage.k8s.io/fstype: ext4

# VolumeAttributesClasses by name, each with its parameters. They need Kubernetes 1.34.
attributeClasses: {}

controller:
  # With two on different nodes, one is left to free the volumes of a dead node.
  replicas: 2
  # For clusters whose pod network does not reach the monitors and OSDs.
  hostNetwork: false
  # Serves /metrics and /healthz.
  metrics: {address: 0.0.0.0, port: 9810}
  # How fast each sidecar may call the API server, and how many claims it works on at once.
  apiQps: 100
  apiBurst: 200
  workers: 100
  resources:
    requests: {cpu: 50m, memory: 192Mi}
  nodeSelector: {}
  tolerations: []

# The node selector and the tolerations also place the mapper.
node:
  # These ports are the host's.
  metrics: {address: 127.0.0.1, port: 9811}
  registrarPort: 9812
  resources:
    requests: {cpu: 10m, memory: 128Mi}
  nodeSelector: {}
  tolerations:
    - operator: Exists

# The mapper serves the disks. Give it no limits: it runs one process for each disk, and all wait when it is slowed.
mapper:
  resources:
    requests: {cpu: 100m, memory: 256Mi}

sidecars:
  provisioner: registry.k8s.io/sig-storage/csi-provisioner:v6.3.0
  attacher: registry.k8s.io/sig-storage/csi-attacher:v4.12.0
  resizer: registry.k8s.io/sig-storage/csi-resizer:v2.2.0
  snapshotter: registry.k8s.io/sig-storage/csi-snapshotter:v8.6.0
  snapshotMetadata: registry.k8s.io/sig-storage/csi-snapshot-metadata:v1.1.0
  registrar: registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.17.0
  resources:
    requests: {cpu: 10m, memory: 32Mi}
