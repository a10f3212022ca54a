# Written by packaging/render-manifests. Change the chart in packaging/helm, not this file.
---
apiVersion: groupsnapshot.storage.k8s.io/v1
kind: VolumeGroupSnapshotClass
metadata:
  name: storage-csi
  annotations:
    groupsnapshot.storage.kubernetes.io/is-default-class: "true"
driver: csi.storage.cluster
deletionPolicy: Delete
