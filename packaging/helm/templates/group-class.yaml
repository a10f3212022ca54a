{{- if and .Values.snapshots.enabled .Values.snapshots.classes .Values.snapshots.groups -}}
apiVersion: groupsnapshot.storage.k8s.io/v1
kind: VolumeGroupSnapshotClass
metadata:
  name: {{ .Release.Name }}
  annotations:
    groupsnapshot.storage.kubernetes.io/is-default-class: "true"
driver: {{ .Values.driverName }}
deletionPolicy: Delete
{{- end }}
