{{- define "storpool.image" -}}
"{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
{{- end }}

{{/* The start of the driver's container. Takes the root context. */}}
{{- define "storpool.driver" -}}
- name: driver
  image: {{ include "storpool.image" . }}
  imagePullPolicy: {{ .Values.imagePullPolicy }}
  livenessProbe:
    exec:
      command: [storpool_csi, --probe, "--endpoint=unix:///csi/csi.sock"]
    initialDelaySeconds: 10
    periodSeconds: 60
    timeoutSeconds: 15
{{- end }}

{{/* A sidecar's image and resources. Takes the root context and a key of sidecars.tags. */}}
{{- define "storpool.sidecar" -}}
{{- $values := (first .).Values -}}
{{- $registry := required "set sidecars.registry to the HOST/PATH that holds csi-provisioner and the other sidecar images" $values.sidecars.registry -}}
image: "{{ trimSuffix "/" $registry }}/csi-{{ last . }}:{{ get $values.sidecars.tags (last .) }}"
imagePullPolicy: {{ $values.imagePullPolicy }}
resources: {{- toYaml $values.sidecars.resources | nindent 2 }}
{{- end }}

{{/* Where a pod runs and gets its images. Takes the root context and .Values.node or .controller. */}}
{{- define "storpool.placement" -}}
nodeSelector: {{- include "storpool.strings" (last .).nodeSelector | nindent 2 }}
{{- with (last .).tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with (first .).Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* A map whose numbers and booleans become strings, which labels and parameters must be. */}}
{{- define "storpool.strings" -}}
{{- $strings := dict -}}
{{- range $key, $value := . -}}
{{- if not (kindIs "invalid" $value) -}}
{{- $_ := set $strings $key (ternary $value (toJson $value) (kindIs "string" $value)) -}}
{{- end -}}
{{- end -}}
{{- toYaml $strings -}}
{{- end }}
