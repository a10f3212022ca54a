{{- $workers := .Values.controller.workers -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "storage.metadata" (list . "controller") | nindent 2 }}
spec:
  replicas: {{ .Values.controller.replicas }}
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  selector:
    matchLabels:
      {{- include "storage.labels" (list . "controller") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "storage.labels" (list . "controller") | nindent 8 }}
      annotations:
        storage.cluster/secret-revision: {{ .Values.secret.revision | quote }}
    spec:
      serviceAccountName: {{ .Release.Name }}-controller
      priorityClassName: system-cluster-critical
      hostNetwork: {{ .Values.controller.hostNetwork }}
      {{- include "storage.placement" (list . .Values.controller) | nindent 6 }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "storage.labels" (list . "controller") | nindent 20 }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: identity
          {{- include "storage.image" . | nindent 10 }}
          args: [csi, copy-identity, /secret, --data=/var/lib/storage/identity]
          {{- include "storage.unprivileged" . | nindent 10 }}
          resources:
            {{- toYaml .Values.controller.resources | nindent 12 }}
          volumeMounts:
            - {name: secret, mountPath: /secret, readOnly: true}
            - {name: home, mountPath: /var/lib/storage}
            - {name: tmp, mountPath: /tmp}
      containers:
        - name: driver
          {{- include "storage.image" . | nindent 10 }}
          args:
            {{- include "storage.driverArguments" . | nindent 12 }}
            - --role=controller
            - --data=/var/lib/storage/identity
            - "--metrics-listen={{ .Values.controller.metrics.address }}:{{ .Values.controller.metrics.port }}"
            {{- with .Values.failover.after }}
            - --failover-after={{ . }}
            {{- end }}
          {{- include "storage.unprivileged" . | nindent 10 }}
          {{- include "storage.probes" .Values.controller.metrics | nindent 10 }}
          resources:
            {{- toYaml .Values.controller.resources | nindent 12 }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: home, mountPath: /var/lib/storage}
            - {name: tmp, mountPath: /tmp}
        {{- $own := list (printf "--worker-threads=%v" $workers) "--extra-create-metadata" "--default-fstype=ext4" }}
        {{- if .Values.capacity.enabled }}
        {{- if not .Values.topology }}
        {{- fail "capacity.enabled needs a topology, since Kubernetes records capacity for each segment of it" }}
        {{- end }}
        {{- $own = concat $own (list "--enable-capacity" "--capacity-ownerref-level=2") }}
        {{- end }}
        {{- if not .Values.snapshots.enabled }}
        {{- $own = append $own "--snapshot-orphan-sweep-interval=0" }}
        {{- end }}
        {{- include "storage.sidecar" (concat (list . "provisioner") $own) | nindent 8 }}
          {{- if .Values.capacity.enabled }}
          env:
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          {{- end }}
        {{- include "storage.sidecar" (list . "attacher" (printf "--worker-threads=%v" $workers)) | nindent 8 }}
        {{- include "storage.sidecar" (list . "resizer" "--handle-volume-inuse-error=false") | nindent 8 }}
        {{- if .Values.snapshots.enabled }}
        {{- $groups := printf "--feature-gates=CSIVolumeGroupSnapshot=%t" .Values.snapshots.groups }}
        {{- include "storage.sidecar" (list . "snapshotter" "--extra-create-metadata" $groups) | nindent 8 }}
        {{- end }}
        {{- if .Values.snapshots.metadata.enabled }}
        - name: snapshot-metadata
          image: {{ .Values.sidecars.snapshotMetadata | quote }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          args:
            - --csi-address=/csi/csi.sock
            - --port=50051
            - --tls-cert=/tls/tls.crt
            - --tls-key=/tls/tls.key
          ports:
            - {name: changed-blocks, containerPort: 50051}
          readinessProbe:
            tcpSocket: {port: changed-blocks}
          {{- include "storage.unprivileged" . | nindent 10 }}
          resources:
            {{- toYaml .Values.sidecars.resources | nindent 12 }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: tls, mountPath: /tls, readOnly: true}
        {{- end }}
      volumes:
        - name: secret
          secret: {secretName: {{ .Values.secret.name }}, defaultMode: 288}
        - name: home
          emptyDir: {medium: Memory}
        - name: socket
          emptyDir: {}
        - name: tmp
          emptyDir: {}
        {{- if .Values.snapshots.metadata.enabled }}
        - name: tls
          secret:
            secretName: {{ required "set snapshots.metadata.tlsSecret" .Values.snapshots.metadata.tlsSecret | quote }}
            defaultMode: 288
        {{- end }}
