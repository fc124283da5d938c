{{- $secret := .Values.existingSecret | default "storpool-csi" -}}
# The controller is stateless and may run on any node that reaches metadata. Each sidecar elects a
# leader among the replicas.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: storpool-csi-controller
  namespace: {{ .Release.Namespace | quote }}
spec:
  replicas: {{ .Values.controller.replicas }}
  selector:
    matchLabels: {app: storpool-csi-controller}
  template:
    metadata:
      labels: {app: storpool-csi-controller}
      {{- if not (or .Values.existingSecret (.Values.cluster).enabled) }}
      annotations:
        # The driver reads the Secret only when it starts, so a change must replace the pods.
        checksum/secret: {{ include (print .Template.BasePath "/secret.yaml") . | sha256sum | quote }}
      {{- end }}
    spec:
      serviceAccountName: storpool-csi
      priorityClassName: system-cluster-critical
      {{- include "storpool.placement" (list . .Values.controller) | nindent 6 }}
      # A failed node may be the one that runs the controller.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: storpool-csi-controller}
      containers:
        {{- include "storpool.driver" . | nindent 8 }}
          resources: {{- toYaml .Values.controller.resources | nindent 12 }}
          args:
            - --services=controller
            - --endpoint=unix:///csi/csi.sock
          # The other options are in the environment, so that kubectl exec uses them too.
          env:
            {{- if (.Values.cluster).enabled }}
            - {name: STORPOOL_CSI_METADATA_FILE, value: /key/metadata}
            {{- else }}
            - name: STORPOOL_CSI_METADATA
              valueFrom:
                secretKeyRef: {name: {{ quote $secret }}, key: metadata}
            {{- end }}
            - {name: STORPOOL_CSI_TOKEN_FILE, value: /key/token}
            - {name: STORPOOL_CSI_AUTHORITY, value: /key/authority.pem}
            - {name: STORPOOL_CSI_INSTANCE, value: {{ quote .Values.instance }}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: key, mountPath: /key, readOnly: true}
        {{- $sidecars := list "provisioner" "attacher" "resizer" }}
        {{- if .Values.snapshots.enabled }}{{ $sidecars = append $sidecars "snapshotter" }}{{ end }}
        {{- range $index, $name := $sidecars }}
        - name: {{ $name }}
          {{- include "storpool.sidecar" (list $ $name) | nindent 10 }}
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
            - --http-endpoint=:{{ add 8080 $index }}
            {{- if eq $name "provisioner" }}
            - --extra-create-metadata
            {{- else if eq $name "resizer" }}
            - --handle-volume-inuse-error=false
            {{- end }}
          livenessProbe:
            httpGet: {path: /healthz/leader-election, port: {{ add 8080 $index }}}
            initialDelaySeconds: 10
            periodSeconds: 20
            timeoutSeconds: 10
          volumeMounts:
            - {name: socket, mountPath: /csi}
        {{- end }}
      volumes:
        - name: socket
          emptyDir: {}
        - name: key
          secret: {secretName: {{ quote $secret }}, defaultMode: 0400}
