{{- $plugin := printf "%s/plugins/%s" .Values.kubeletDir .Values.driverName -}}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "storage.metadata" (list . "node") | nindent 2 }}
spec:
  updateStrategy:
    rollingUpdate: {maxUnavailable: 25%}
  selector:
    matchLabels:
      {{- include "storage.labels" (list . "node") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "storage.labels" (list . "node") | nindent 8 }}
      annotations:
        storage.cluster/secret-revision: {{ .Values.secret.revision | quote }}
    spec:
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      hostNetwork: true
      {{- include "storage.placement" (list . .Values.node) | nindent 6 }}
      initContainers:
        - name: identity
          {{- include "storage.image" . | nindent 10 }}
          args: [csi, copy-identity, /secret, --data={{ include "storage.nodeIdentity" . }}]
          # SELinux lets only a privileged container write to the host's folders.
          securityContext: {privileged: true}
          resources:
            {{- toYaml .Values.node.resources | nindent 12 }}
          volumeMounts:
            - {name: secret, mountPath: /secret, readOnly: true}
            - {name: identity, mountPath: {{ include "storage.nodeIdentity" . }}}
      containers:
        - name: driver
          {{- include "storage.image" . | nindent 10 }}
          args:
            {{- include "storage.driverArguments" . | nindent 12 }}
            - --role=node
            - --node-id=$(NODE_NAME)
            - --external-mapper
            - --data={{ include "storage.nodeIdentity" . }}
            - "--metrics-listen={{ .Values.node.metrics.address }}:{{ .Values.node.metrics.port }}"
          env:
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          securityContext: {privileged: true}
          {{- include "storage.probes" .Values.node.metrics | nindent 10 }}
          resources:
            {{- toYaml .Values.node.resources | nindent 12 }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: kubelet, mountPath: {{ .Values.kubeletDir }}, mountPropagation: Bidirectional}
            {{- include "storage.hostMounts" . | nindent 12 }}
        - name: registrar
          image: {{ .Values.sidecars.registrar | quote }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          args:
            - --csi-address=/csi/csi.sock
            - --kubelet-registration-path={{ $plugin }}/csi.sock
            - --http-endpoint=127.0.0.1:{{ .Values.node.registrarPort }}
            - --timeout=10s
          # SELinux keeps other containers from the socket of a privileged one.
          securityContext: {privileged: true}
          livenessProbe:
            httpGet: {host: 127.0.0.1, path: /healthz, port: {{ .Values.node.registrarPort }}}
            initialDelaySeconds: 30
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 5
          resources:
            {{- toYaml .Values.sidecars.resources | nindent 12 }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: registration, mountPath: /registration}
      volumes:
        - name: secret
          secret: {secretName: {{ .Values.secret.name }}, defaultMode: 256}
        - name: socket
          hostPath: {path: {{ $plugin }}, type: DirectoryOrCreate}
        - name: registration
          hostPath: {path: {{ .Values.kubeletDir }}/plugins_registry, type: Directory}
        - name: kubelet
          hostPath: {path: {{ .Values.kubeletDir }}, type: Directory}
        {{- include "storage.hostVolumes" . | nindent 8 }}
