{{- with .Values.storageClass }}
{{- if .name }}
# The parameter "template" must name a template of your storage cluster.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ quote .name }}
  {{- if .default }}
  annotations: {storageclass.kubernetes.io/is-default-class: "true"}
  {{- end }}
provisioner: libstorpool.csi
allowVolumeExpansion: true
volumeBindingMode: WaitForFirstConsumer
reclaimPolicy: {{ .reclaimPolicy }}
{{- with .mountOptions }}
mountOptions: {{- toYaml . | nindent 2 }}
{{- end }}
parameters:
  {{- include "storpool.strings" (merge (dict) .parameters (dict "csi.storage.k8s.io/fstype" .fsType)) | nindent 2 }}
{{- end }}
{{- end }}
{{- range $name, $limits := .Values.volumeAttributesClasses }}
{{- if $limits }}
---
apiVersion: storage.k8s.io/v1
kind: VolumeAttributesClass
metadata:
  name: {{ quote $name }}
driverName: libstorpool.csi
parameters: {{- include "storpool.strings" $limits | nindent 2 }}
{{- end }}
{{- end }}
{{- if and .Values.snapshots.enabled .Values.snapshots.className }}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: {{ quote .Values.snapshots.className }}
driver: libstorpool.csi
deletionPolicy: {{ .Values.snapshots.deletionPolicy }}
{{- end }}
