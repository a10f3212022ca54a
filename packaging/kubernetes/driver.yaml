# Written by packaging/render-manifests. Change the chart in packaging/helm, not this file.
---
# Only the controller has rights. The pods of the nodes do not even get a token.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: storage-csi-controller
  namespace: "storage-csi"
  labels:
    app.kubernetes.io/name: storage-csi
    app.kubernetes.io/instance: "storage-csi"
    app.kubernetes.io/component: controller
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: "storage"
provisioner: csi.storage.cluster
allowVolumeExpansion: true
reclaimPolicy: Delete
volumeBindingMode: Immediate
parameters:
  csi.storage.k8s.io/fstype: ext4
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: storage-csi-controller
rules:
  # Making, attaching, growing and deleting volumes.
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch, update]}
  - {apiGroups: [""], resources: [persistentvolumeclaims/status], verbs: [patch]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses, volumeattributesclasses, csinodes]
    verbs: [get, list, watch]
  - {apiGroups: [storage.k8s.io], resources: [volumeattachments], verbs: [get, list, watch, patch]}
  - {apiGroups: [storage.k8s.io], resources: [volumeattachments/status], verbs: [patch]}
  - {apiGroups: [""], resources: [nodes], verbs: [get, list, watch]}
  # Freeing the volumes of a dead node.
  - {apiGroups: [""], resources: [nodes/status], verbs: [patch]}
  - {apiGroups: [""], resources: [pods], verbs: [list, delete]}
  - {apiGroups: [storage.k8s.io], resources: [volumeattachments], verbs: [delete]}
  # Taking and restoring snapshots.
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots], verbs: [get, list, watch, update]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotclasses], verbs: [get, list, watch]}
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshotcontents]
    verbs: [get, list, watch, update, patch]
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents/status], verbs: [update, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: storage-csi-controller
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: storage-csi-controller}
subjects:
  - kind: ServiceAccount
    name: storage-csi-controller
    namespace: "storage-csi"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: storage-csi-controller
  namespace: "storage-csi"
  labels:
    app.kubernetes.io/name: storage-csi
    app.kubernetes.io/instance: "storage-csi"
    app.kubernetes.io/component: controller
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, create, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: storage-csi-read-storage-passphrase
  namespace: "storage-csi"
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: ["storage-passphrase"]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: storage-csi-controller
  namespace: "storage-csi"
  labels:
    app.kubernetes.io/name: storage-csi
    app.kubernetes.io/instance: "storage-csi"
    app.kubernetes.io/component: controller
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: storage-csi-controller}
subjects:
  - kind: ServiceAccount
    name: storage-csi-controller
    namespace: "storage-csi"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: storage-csi-read-storage-passphrase
  namespace: "storage-csi"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: storage-csi-read-storage-passphrase}
subjects:
  - kind: ServiceAccount
    name: storage-csi-controller
    namespace: "storage-csi"
---
# The mapper runs the processes that serve a node's disks, which wait while it is away. So it has a pod of its own and
# no liveness probe, and an upgrade does not replace it: delete its pod when the node is drained.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: storage-csi-mapper
  namespace: "storage-csi"
  labels:
    app.kubernetes.io/name: storage-csi
    app.kubernetes.io/instance: "storage-csi"
    app.kubernetes.io/component: mapper
spec:
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels:
      app.kubernetes.io/name: storage-csi
      app.kubernetes.io/instance: "storage-csi"
      app.kubernetes.io/component: mapper
  template:
    metadata:
      labels:
        app.kubernetes.io/name: storage-csi
        app.kubernetes.io/instance: "storage-csi"
        app.kubernetes.io/component: mapper
    spec:
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      hostNetwork: true
      # Some kernels give ublk only to the host's processes. The mapper also asks the host whether it shuts down, and
      # then needs time to release the disks.
      hostPID: true
      terminationGracePeriodSeconds: 90
      nodeSelector:
        kubernetes.io/arch: amd64
        kubernetes.io/os: linux
      tolerations:
        - operator: Exists
      containers:
        - name: mapper
          image: "storage:1.6.0"
          imagePullPolicy: IfNotPresent
          args: [mapper, run]
          securityContext: {privileged: true}
          resources:
            requests:
              cpu: 100m
              memory: 256Mi
          volumeMounts:
            - {name: identity, mountPath: /run/storage-csi/csi.storage.cluster}
            - {name: maps, mountPath: /run/storage-maps}
            - {name: dev, mountPath: /dev}
            - {name: sys, mountPath: /sys}
            - {name: modules, mountPath: /lib/modules, readOnly: true}
      volumes:
        - name: identity
          hostPath: {path: /run/storage-csi/csi.storage.cluster, type: DirectoryOrCreate}
        - name: maps
          hostPath: {path: /run/storage-maps, type: DirectoryOrCreate}
        - name: dev
          hostPath: {path: /dev, type: Directory}
        - name: sys
          hostPath: {path: /sys, type: Directory}
        - name: modules
          hostPath: {path: /lib/modules}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: storage-csi-node
  namespace: "storage-csi"
  labels:
    app.kubernetes.io/name: storage-csi
    app.kubernetes.io/instance: "storage-csi"
    app.kubernetes.io/component: node
spec:
  updateStrategy:
    rollingUpdate: {maxUnavailable: 25%}
  selector:
    matchLabels:
      app.kubernetes.io/name: storage-csi
      app.kubernetes.io/instance: "storage-csi"
      app.kubernetes.io/component: node
  template:
    metadata:
      labels:
        app.kubernetes.io/name: storage-csi
        app.kubernetes.io/instance: "storage-csi"
        app.kubernetes.io/component: node
      annotations:
        storage.cluster/secret-revision: ""
    spec:
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      hostNetwork: true
      nodeSelector:
        kubernetes.io/arch: amd64
        kubernetes.io/os: linux
      tolerations:
        - operator: Exists
      initContainers:
        - name: identity
          image: "storage:1.6.0"
          imagePullPolicy: IfNotPresent
          args: [csi, copy-identity, /secret, --data=/run/storage-csi/csi.storage.cluster]
          # SELinux lets only a privileged container write to the host's folders.
          securityContext: {privileged: true}
          resources:
            requests:
              cpu: 10m
              memory: 128Mi
          volumeMounts:
            - {name: secret, mountPath: /secret, readOnly: true}
            - {name: identity, mountPath: /run/storage-csi/csi.storage.cluster}
      containers:
        - name: driver
          image: "storage:1.6.0"
          imagePullPolicy: IfNotPresent
          args:
            - csi
            - run
            - --endpoint=unix:///csi/csi.sock
            - --driver-name=csi.storage.cluster
            - --pool=volumes
            - --role=node
            - --node-id=$(NODE_NAME)
            - --external-mapper
            - --data=/run/storage-csi/csi.storage.cluster
            - "--metrics-listen=127.0.0.1:9811"
          env:
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          securityContext: {privileged: true}
          ports:
            - {name: metrics, containerPort: 9811}
          startupProbe:
            httpGet: {path: /healthz, port: metrics, host: "127.0.0.1"}
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 90
          livenessProbe:
            httpGet: {path: /healthz, port: metrics, host: "127.0.0.1"}
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 5
          resources:
            requests:
              cpu: 10m
              memory: 128Mi
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: kubelet, mountPath: /var/lib/kubelet, mountPropagation: Bidirectional}
            - {name: identity, mountPath: /run/storage-csi/csi.storage.cluster}
            - {name: maps, mountPath: /run/storage-maps}
            - {name: dev, mountPath: /dev}
            - {name: sys, mountPath: /sys}
            - {name: modules, mountPath: /lib/modules, readOnly: true}
        - name: registrar
          image: "registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.17.0"
          imagePullPolicy: IfNotPresent
          args:
            - --csi-address=/csi/csi.sock
            - --kubelet-registration-path=/var/lib/kubelet/plugins/csi.storage.cluster/csi.sock
            - --http-endpoint=127.0.0.1:9812
            - --timeout=10s
          # SELinux keeps other containers from the socket of a privileged one.
          securityContext: {privileged: true}
          livenessProbe:
            httpGet: {host: 127.0.0.1, path: /healthz, port: 9812}
            initialDelaySeconds: 30
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 5
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: registration, mountPath: /registration}
      volumes:
        - name: secret
          secret: {secretName: storage-csi, defaultMode: 256}
        - name: socket
          hostPath: {path: /var/lib/kubelet/plugins/csi.storage.cluster, type: DirectoryOrCreate}
        - name: registration
          hostPath: {path: /var/lib/kubelet/plugins_registry, type: Directory}
        - name: kubelet
          hostPath: {path: /var/lib/kubelet, type: Directory}
        - name: identity
          hostPath: {path: /run/storage-csi/csi.storage.cluster, type: DirectoryOrCreate}
        - name: maps
          hostPath: {path: /run/storage-maps, type: DirectoryOrCreate}
        - name: dev
          hostPath: {path: /dev, type: Directory}
        - name: sys
          hostPath: {path: /sys, type: Directory}
        - name: modules
          hostPath: {path: /lib/modules}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: storage-csi-controller
  namespace: "storage-csi"
  labels:
    app.kubernetes.io/name: storage-csi
    app.kubernetes.io/instance: "storage-csi"
    app.kubernetes.io/component: controller
spec:
  replicas: 2
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  selector:
    matchLabels:
      app.kubernetes.io/name: storage-csi
      app.kubernetes.io/instance: "storage-csi"
      app.kubernetes.io/component: controller
  template:
    metadata:
      labels:
        app.kubernetes.io/name: storage-csi
        app.kubernetes.io/instance: "storage-csi"
        app.kubernetes.io/component: controller
      annotations:
        storage.cluster/secret-revision: ""
    spec:
      serviceAccountName: storage-csi-controller
      priorityClassName: system-cluster-critical
      hostNetwork: false
      nodeSelector:
        kubernetes.io/arch: amd64
        kubernetes.io/os: linux
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: storage-csi
                    app.kubernetes.io/instance: "storage-csi"
                    app.kubernetes.io/component: controller
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: identity
          image: "storage:1.6.0"
          imagePullPolicy: IfNotPresent
          args: [csi, copy-identity, /secret, --data=/var/lib/storage/identity]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests:
              cpu: 50m
              memory: 192Mi
          volumeMounts:
            - {name: secret, mountPath: /secret, readOnly: true}
            - {name: home, mountPath: /var/lib/storage}
            - {name: tmp, mountPath: /tmp}
      containers:
        - name: driver
          image: "storage:1.6.0"
          imagePullPolicy: IfNotPresent
          args:
            - csi
            - run
            - --endpoint=unix:///csi/csi.sock
            - --driver-name=csi.storage.cluster
            - --pool=volumes
            - --role=controller
            - --data=/var/lib/storage/identity
            - "--metrics-listen=0.0.0.0:9810"
            - --failover-after=15s
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          ports:
            - {name: metrics, containerPort: 9810}
          startupProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 90
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 5
          resources:
            requests:
              cpu: 50m
              memory: 192Mi
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: home, mountPath: /var/lib/storage}
            - {name: tmp, mountPath: /tmp}
        - name: provisioner
          image: "registry.k8s.io/sig-storage/csi-provisioner:v6.3.0"
          imagePullPolicy: IfNotPresent
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=2m
            - --retry-interval-max=30s
            - --kube-api-qps=100
            - --kube-api-burst=200
            - --worker-threads=100
            - --extra-create-metadata
            - --default-fstype=ext4
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: attacher
          image: "registry.k8s.io/sig-storage/csi-attacher:v4.12.0"
          imagePullPolicy: IfNotPresent
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=2m
            - --retry-interval-max=30s
            - --kube-api-qps=100
            - --kube-api-burst=200
            - --worker-threads=100
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: resizer
          image: "registry.k8s.io/sig-storage/csi-resizer:v2.2.0"
          imagePullPolicy: IfNotPresent
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=2m
            - --retry-interval-max=30s
            - --kube-api-qps=100
            - --kube-api-burst=200
            - --handle-volume-inuse-error=false
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: snapshotter
          image: "registry.k8s.io/sig-storage/csi-snapshotter:v8.6.0"
          imagePullPolicy: IfNotPresent
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=2m
            - --retry-interval-max=30s
            - --kube-api-qps=100
            - --kube-api-burst=200
            - --extra-create-metadata
            - --feature-gates=CSIVolumeGroupSnapshot=false
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
          volumeMounts:
            - {name: socket, mountPath: /csi}
      volumes:
        - name: secret
          secret: {secretName: storage-csi, defaultMode: 288}
        - name: home
          emptyDir: {medium: Memory}
        - name: socket
          emptyDir: {}
        - name: tmp
          emptyDir: {}
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: csi.storage.cluster
spec:
  attachRequired: true
  podInfoOnMount: false
  fsGroupPolicy: File
  storageCapacity: false
  volumeLifecycleModes: [Persistent]
