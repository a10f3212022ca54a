apiVersion: v2
name: storage-csi
description: Volumes of a Storage cluster as persistent volumes of Kubernetes
type: application
version: 1.6.0
appVersion: 1.6.0
kubeVersion: ">=1.30.0-0"
