# The mapper runs the processes that serve a node's disks, which wait while it is away. So it has a pod of its own and
# no liveness probe, and an upgrade does not replace it: delete its pod when the node is drained.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "storage.metadata" (list . "mapper") | nindent 2 }}
spec:
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels:
      {{- include "storage.labels" (list . "mapper") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "storage.labels" (list . "mapper") | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      hostNetwork: true
      # Some kernels give ublk only to the host's processes. The mapper also asks the host whether it shuts down, and
      # then needs time to release the disks.
      hostPID: true
      terminationGracePeriodSeconds: 90
      {{- include "storage.placement" (list . .Values.node) | nindent 6 }}
      containers:
        - name: mapper
          {{- include "storage.image" . | nindent 10 }}
          args: [mapper, run]
          securityContext: {privileged: true}
          resources:
            {{- toYaml .Values.mapper.resources | nindent 12 }}
          volumeMounts:
            {{- include "storage.hostMounts" . | nindent 12 }}
      volumes:
        {{- include "storage.hostVolumes" . | nindent 8 }}
