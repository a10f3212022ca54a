{{- define "storage.image" -}}
image: {{ .Values.image | default (printf "storage:%s" .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
{{- end }}

{{- /* Takes the root and the name of a part. */}}
{{- define "storage.labels" -}}
app.kubernetes.io/name: storage-csi
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- /* Takes the root and the name of a part. */}}
{{- define "storage.metadata" -}}
name: {{ (first .).Release.Name }}-{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "storage.labels" . | nindent 2 }}
{{- end }}

{{- /* Takes the root and the values of the controller or the node. */}}
{{- define "storage.placement" -}}
nodeSelector:
  {{- mergeOverwrite (dict "kubernetes.io/os" "linux" "kubernetes.io/arch" "amd64") (last .).nodeSelector
      | toYaml | nindent 2 }}
{{- with (last .).tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with (first .).Values.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "storage.binding" -}}
subjects:
  - kind: ServiceAccount
    name: {{ .Release.Name }}-controller
    namespace: {{ .Release.Namespace | quote }}
{{- end }}

{{- define "storage.unprivileged" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- /* The arguments that the controller and the node share. */}}
{{- define "storage.driverArguments" -}}
- csi
- run
- --endpoint=unix:///csi/csi.sock
- --driver-name={{ .Values.driverName }}
- --pool={{ .Values.pool }}
{{- with .Values.volumeNamespace }}
- --namespace={{ . }}
{{- end }}
{{- range $key, $value := .Values.topology }}
- {{ printf "--topology=%s=%s" $key $value | quote }}
{{- end }}
{{- end }}

{{- /* Takes the values of a metrics port. The probes do not depend on the cluster: a restart would not bring it back. */}}
{{- define "storage.probes" -}}
{{- $host := ternary "" (trimAll "[]" .address) (has .address (list "0.0.0.0" "[::]")) }}
{{- $get := printf "{path: /healthz, port: metrics%s}" (ternary "" (printf ", host: %q" $host) (empty $host)) -}}
ports:
  - {name: metrics, containerPort: {{ .port }}}
startupProbe:
  httpGet: {{ $get }}
  periodSeconds: 2
  timeoutSeconds: 10
  failureThreshold: 90
livenessProbe:
  httpGet: {{ $get }}
  periodSeconds: 20
  timeoutSeconds: 10
  failureThreshold: 5
{{- end }}

{{- /* On a node the identity lies in the host's memory, where the servers of disks find it whatever pod started them. */}}
{{- define "storage.nodeIdentity" -}}
/run/storage-csi/{{ .Values.driverName }}
{{- end }}

{{- /* What the node plugin and the mapper both need of the host. */}}
{{- define "storage.hostMounts" -}}
- {name: identity, mountPath: {{ include "storage.nodeIdentity" . }}}
- {name: maps, mountPath: /run/storage-maps}
- {name: dev, mountPath: /dev}
- {name: sys, mountPath: /sys}
- {name: modules, mountPath: /lib/modules, readOnly: true}
{{- end }}

{{- define "storage.hostVolumes" -}}
- name: identity
  hostPath: {path: {{ include "storage.nodeIdentity" . }}, type: DirectoryOrCreate}
- name: maps
  hostPath: {path: /run/storage-maps, type: DirectoryOrCreate}
- name: dev
  hostPath: {path: /dev, type: Directory}
- name: sys
  hostPath: {path: /sys, type: Directory}
- name: modules
  hostPath: {path: /lib/modules}
{{- end }}

{{- /* Takes the root, the name of a sidecar of the controller, and its own arguments. */}}
{{- define "storage.sidecar" -}}
{{- $values := (first .).Values -}}
- name: {{ index . 1 }}
  image: {{ get $values.sidecars (index . 1) | quote }}
  imagePullPolicy: {{ $values.imagePullPolicy }}
  args:
    - --csi-address=/csi/csi.sock
    - --leader-election
    - --timeout=2m
    - --retry-interval-max=30s
    - --kube-api-qps={{ $values.controller.apiQps }}
    - --kube-api-burst={{ $values.controller.apiBurst }}
    {{- range slice . 2 }}
    - {{ . }}
    {{- end }}
  {{- include "storage.unprivileged" . | nindent 2 }}
  resources:
    {{- toYaml $values.sidecars.resources | nindent 4 }}
  volumeMounts:
    - {name: socket, mountPath: /csi}
{{- end }}
