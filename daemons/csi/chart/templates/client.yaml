{{- if include "storpool.runsClients" . }}
{{- $own := .Values.cluster.enabled }}
# Each worker's client, as a restricted host. It gets no credentials for Kubernetes.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: storpool-client
  namespace: {{ .Release.Namespace | quote }}
spec:
  selector:
    matchLabels: {app: storpool-client}
  template:
    metadata:
      labels: {app: storpool-client}
    spec:
      automountServiceAccountToken: false
      {{- $selector := merge (dict) .Values.client.nodeSelector .Values.node.nodeSelector }}
      {{- include "storpool.placement" (list . (dict "nodeSelector" $selector "tolerations" .Values.node.tolerations)) | nindent 6 }}
      {{- include "storpool.hostPod" (list . "client") | nindent 6 }}
            - --join_token_file=/join/token
            - --sites=/sites
            - --has_storage_pods={{ $own }}
          resources: {{- toYaml .Values.client.resources | nindent 12 }}
          volumeMounts:
            {{- include "storpool.hostMounts" (list . "client") | nindent 12 }}
            - {name: run, mountPath: /run/storpool}
            - {name: modules, mountPath: /lib/modules, readOnly: true}
            - {name: join, mountPath: /join, readOnly: true}
            - {name: sites, mountPath: /sites, readOnly: true}
      volumes:
        {{- include "storpool.hostVolumes" (list . "client") | nindent 8 }}
        - name: run
          hostPath: {path: /run/storpool, type: DirectoryOrCreate}
        - name: modules
          hostPath: {path: /lib/modules}
        # Optional, because a client that has joined must start without them.
        - name: join
          secret:
            secretName: {{ .Values.client.existingSecret | default "storpool-client" | quote }}
            optional: true
            defaultMode: 0400
        - name: sites
          configMap: {name: storpool-sites, optional: true}
{{- if $own }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: storpool-sites
  namespace: {{ .Release.Namespace | quote }}
{{- $sites := dict }}
{{- range $name, $node := include "storpool.nodes" . | fromJson }}
{{- $_ := set $sites $name $node.site }}
{{- end }}
data: {{- include "storpool.strings" $sites | nindent 2 }}
{{- else if not .Values.client.existingSecret }}
---
apiVersion: v1
kind: Secret
metadata:
  name: storpool-client
  namespace: {{ .Release.Namespace | quote }}
data:
  token: {{ .Values.client.joinToken | b64enc }}
{{- end }}
{{- end }}
