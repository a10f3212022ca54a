{{- if and .Values.snapshots.enabled .Values.snapshots.classes -}}
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: {{ .Release.Name }}
  annotations:
    snapshot.storage.kubernetes.io/is-default-class: "true"
driver: {{ .Values.driverName }}
deletionPolicy: Delete
{{- end }}
