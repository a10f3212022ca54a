# Written by packaging/render-manifests. Change the chart in packaging/helm, not this file.
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: storage-csi
  annotations:
    snapshot.storage.kubernetes.io/is-default-class: "true"
driver: csi.storage.cluster
deletionPolicy: Delete
