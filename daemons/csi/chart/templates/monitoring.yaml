{{- if (.Values.cluster).enabled }}
{{- $services := list (list "dashboard" 10 (dict "app" "storpool-storage" "libstorpool.csi/metadata" "true")) }}
{{- if .Values.serviceMonitor.enabled }}
{{- $services = append $services (list "node-metrics" 11 (dict "app" "storpool-storage" "libstorpool.csi/drives" "true")) }}
{{- $services = append $services (list "client-metrics" 12 (dict "app" "storpool-client")) }}
{{- end }}
{{- range $services }}
---
apiVersion: v1
kind: Service
metadata:
  name: storpool-{{ first . }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {libstorpool.csi/job: storpool}
spec:
  selector: {{- toYaml (last .) | nindent 4 }}
  ports:
    - {name: http, port: {{ add 7480 (index . 1) }}, targetPort: {{ add $.Values.cluster.port (index . 1) }}}
{{- end }}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: storpool
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "storpool.strings" .Values.serviceMonitor.labels | nindent 4 }}
spec:
  jobLabel: libstorpool.csi/job  # The alert rules depend on the job's name.
  selector:
    matchLabels: {libstorpool.csi/job: storpool}
  endpoints:
    - port: http
      honorLabels: true
      authorization:
        credentials: {name: storpool-monitoring, key: token}
{{- end }}
{{- else if (.Values.serviceMonitor).enabled }}
{{- fail "serviceMonitor.enabled needs cluster.enabled; scrape an outside cluster as docs/operations/monitoring.md describes" }}
{{- end }}
