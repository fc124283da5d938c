{{- if not (or .Values.existingSecret (.Values.cluster).enabled (.Values.cluster).nodes) }}
apiVersion: v1
kind: Secret
metadata:
  name: storpool-csi
  namespace: {{ .Release.Namespace | quote }}
data:
  metadata: {{ join "," .Values.metadata | required "set metadata to the addresses of the metadata daemons: --set 'metadata={HOST:7480,HOST:7480}'; or set cluster.enabled to run the storage in Kubernetes" | b64enc }}
  token: {{ required "set token: storpoolctl token kubernetes create role operate project k8s > token, then --set-file token=token" .Values.token | b64enc }}
  authority.pem: {{ required "set authority: storpoolctl access authority > authority.pem, then --set-file authority=authority.pem" .Values.authority | b64enc }}
{{- end }}
