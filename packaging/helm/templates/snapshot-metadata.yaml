{{- if .Values.snapshots.metadata.enabled -}}
{{- if not .Values.snapshots.enabled }}{{ fail "snapshots.metadata needs snapshots.enabled" }}{{ end -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "storage.metadata" (list . "snapshot-metadata") | nindent 2 }}
spec:
  selector:
    {{- include "storage.labels" (list . "controller") | nindent 4 }}
  ports:
    - {name: changed-blocks, port: 6443, targetPort: changed-blocks}
---
apiVersion: cbt.storage.k8s.io/v1beta1
kind: SnapshotMetadataService
metadata:
  name: {{ .Values.driverName }}
spec:
  address: {{ .Release.Name }}-snapshot-metadata.{{ .Release.Namespace }}:6443
  audience: {{ .Values.driverName }}
  caCert: {{ required "set snapshots.metadata.caCert" .Values.snapshots.metadata.caCert | b64enc }}
{{- end }}
