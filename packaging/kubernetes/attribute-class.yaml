# Written by packaging/render-manifests. Change the chart in packaging/helm, not this file.
---
apiVersion: storage.k8s.io/v1
kind: VolumeAttributesClass
metadata:
  name: "limited"
driverName: csi.storage.cluster
parameters:
  bandwidthLimit: 100Mi
  iopsLimit: "1000"
