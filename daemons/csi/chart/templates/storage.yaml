{{- $nodes := include "storpool.nodes" . | fromJson }}
{{- if (.Values.cluster).enabled }}
{{- if or .Values.metadata .Values.token .Values.authority .Values.existingSecret .Values.client.joinToken .Values.client.existingSecret }}
{{- fail "cluster.enabled runs a cluster of its own; unset metadata, token, authority, existingSecret and the client's token, which are for an outside one" }}
{{- end }}
{{- $lines := "" }}
{{- $terms := list }}
{{- range $name, $node := $nodes }}
{{- if or $node.drives $node.witness }}
{{- $words := list $name (ternary "witness" (printf "drives=%s" (join "," $node.drives)) $node.witness) }}
{{- range $key := list "site" "rack" "address" }}
{{- with get $node $key }}{{ $words = append $words (printf "%s=%v" $key .) }}{{ end }}
{{- end }}
{{- $lines = printf "%s%s\n" $lines (join " " $words) }}
{{- $terms = append $terms (dict "matchFields" (list (dict "key" "metadata.name" "operator" "In" "values" (list $name)))) }}
{{- end }}
{{- end }}
{{- if not (contains " drives=" $lines) }}
{{- fail "name the storage nodes: --set 'cluster.nodes.NODE.drives={/dev/sdb}', or annotate them with storage.libstorpool.csi/drives, which 'helm template' does not see" }}
{{- end }}
# One pod on each storage node: the host port keeps a second one away. Unlike the pods of a
# DaemonSet, these are evicted by a drain, so the budget below applies.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: storpool-storage
  namespace: {{ .Release.Namespace | quote }}
spec:
  replicas: {{ len $terms }}
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  progressDeadlineSeconds: 86400
  selector:
    matchLabels: {app: storpool-storage}
  template:
    metadata:
      labels: {app: storpool-storage}
    spec:
      serviceAccountName: storpool-storage
      terminationGracePeriodSeconds: 86400  # A deleted pod serves on until it can be spared.
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: {{- toYaml $terms | nindent 14 }}
      {{- include "storpool.placement" (list . (dict "nodeSelector" dict "tolerations" .Values.cluster.tolerations)) | nindent 6 }}
      {{- include "storpool.hostPod" (list . "storage") | nindent 6 }}
            - --pod=$(POD)
            - {{ printf "--cluster_name=%s" .Values.cluster.name | quote }}
            - --encrypt_traffic={{ .Values.cluster.encryptTraffic }}
            - {{ printf "--nodes=%s" $lines | quote }}
          ports:
            - {name: metadata, containerPort: {{ .Values.cluster.port }}}
          resources: {{- toYaml .Values.cluster.resources | nindent 12 }}
          volumeMounts: {{- include "storpool.hostMounts" (list . "storage") | nindent 12 }}
      volumes: {{- include "storpool.hostVolumes" (list . "storage") | nindent 8 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: storpool-storage
  namespace: {{ .Release.Namespace | quote }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: storpool-storage}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: storpool-storage
  namespace: {{ .Release.Namespace | quote }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: storpool-storage
  namespace: {{ .Release.Namespace | quote }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [storpool-cluster, storpool-client, storpool-csi, storpool-monitoring]
    verbs: [get, update]
  - apiGroups: [""]
    resources: [pods]
    verbs: [patch]
  - apiGroups: [apps]
    resources: [deployments]
    resourceNames: [storpool-storage]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: storpool-storage
  namespace: {{ .Release.Namespace | quote }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: storpool-storage}
subjects:
  - kind: ServiceAccount
    name: storpool-storage
    namespace: {{ .Release.Namespace | quote }}
{{- end }}
