{{- $kubelet := clean .Values.node.kubeletDir -}}
# The node service runs beside each storpool_client. It gets no credentials for the storage cluster
# or for Kubernetes.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: storpool-csi-node
  namespace: {{ .Release.Namespace | quote }}
spec:
  selector:
    matchLabels: {app: storpool-csi-node}
  template:
    metadata:
      labels: {app: storpool-csi-node}
    spec:
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      {{- include "storpool.placement" (list . .Values.node) | nindent 6 }}
      {{- if include "storpool.runsClients" . }}
      initContainers:
        - name: wait-for-client
          image: {{ include "storpool.image" . }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          command: [storpool_pod, --role=wait]
          resources: {{- toYaml .Values.node.resources | nindent 12 }}
          volumeMounts:
            - {name: client, mountPath: /run/storpool}
      {{- end }}
      containers:
        {{- include "storpool.driver" . | nindent 8 }}
          resources: {{- toYaml .Values.node.resources | nindent 12 }}
          args:
            - --services=node
            - --endpoint=unix:///csi/csi.sock
          securityContext:
            privileged: true
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: kubelet, mountPath: {{ $kubelet }}, mountPropagation: Bidirectional}
            - {name: devices, mountPath: /dev}
            - {name: client, mountPath: /run/storpool}
            - {name: scratch, mountPath: /tmp}
        - name: registrar
          {{- include "storpool.sidecar" (list . "node-driver-registrar") | nindent 10 }}
          args:
            - --csi-address=/csi/csi.sock
            - --kubelet-registration-path={{ $kubelet }}/plugins/libstorpool.csi/csi.sock
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: registration, mountPath: /registration}
      volumes:
        - name: socket
          hostPath: {path: {{ $kubelet }}/plugins/libstorpool.csi, type: DirectoryOrCreate}
        - name: registration
          hostPath: {path: {{ $kubelet }}/plugins_registry, type: Directory}
        - name: kubelet
          hostPath: {path: {{ $kubelet }}, type: Directory}
        - name: devices
          hostPath: {path: /dev, type: Directory}
        # The directory, because the client recreates its socket at each start.
        - name: client
          hostPath: {path: /run/storpool, type: Directory{{ if include "storpool.runsClients" . }}OrCreate{{ end }}}
        # Holds sparse files as large as a volume. tmpfs does not limit a file's length.
        - name: scratch
          emptyDir: {medium: Memory}
