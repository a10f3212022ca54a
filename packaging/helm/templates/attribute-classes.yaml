{{- range $name, $parameters := .Values.attributeClasses }}
---
apiVersion: storage.k8s.io/v1
kind: VolumeAttributesClass
metadata:
  name: {{ quote $name }}
driverName: {{ $.Values.driverName }}
parameters:
  {{- toYaml $parameters | nindent 2 }}
{{- end }}
