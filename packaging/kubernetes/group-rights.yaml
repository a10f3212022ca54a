# Written by packaging/render-manifests. Change the chart in packaging/helm, not this file.
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: storage-csi-groups
rules:
  - {apiGroups: [groupsnapshot.storage.k8s.io], resources: [volumegroupsnapshotclasses], verbs: [get, list, watch]}
  - apiGroups: [groupsnapshot.storage.k8s.io]
    resources: [volumegroupsnapshotcontents]
    verbs: [get, list, watch, update, patch]
  - apiGroups: [groupsnapshot.storage.k8s.io]
    resources: [volumegroupsnapshotcontents/status]
    verbs: [update, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: storage-csi-groups
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: storage-csi-groups}
subjects:
  - kind: ServiceAccount
    name: storage-csi-controller
    namespace: "storage-csi"
