{{/* As JSON: the nodes of cluster.nodes, merged over what their annotations say. */}}
{{- define "storpool.nodes" -}}
{{- $nodes := dict -}}
{{- $known := list -}}
{{- if (.Values.cluster).enabled -}}
  {{- range (lookup "v1" "Node" "" "").items -}}
    {{- $name := .metadata.name -}}
    {{- $known = append $known $name -}}
    {{- range $key, $value := .metadata.annotations -}}
      {{- if hasPrefix "storage.libstorpool.csi/" $key -}}
        {{- $_ := set $nodes $name (merge (dict (base $key) $value) (get $nodes $name | default dict)) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
  {{- range $name, $node := (.Values.cluster).nodes -}}
    {{- if kindIs "map" $node -}}
      {{- $_ := set $nodes $name (merge (deepCopy $node) (get $nodes $name | default dict)) -}}
    {{- else if $node -}}
      {{- fail (printf "cluster.nodes.%s must be a map, such as {drives: [/dev/sdb]}" $name) -}}
    {{- end -}}
  {{- end -}}
{{- else if (.Values.cluster).nodes -}}
  {{- fail "set cluster.enabled=true to run the storage on cluster.nodes" -}}
{{- end -}}
{{- range $name, $node := $nodes -}}
  {{- with omit $node "drives" "witness" "site" "rack" "address" -}}
    {{- fail (printf "node %s has %s; the keys are drives, witness, site, rack and address" $name (keys . | join ", ")) -}}
  {{- end -}}
  {{- if and $known (not (has $name $known)) -}}
    {{- fail (printf "cluster.nodes names %s, which is not a node; see 'kubectl get nodes'" $name) -}}
  {{- end -}}
  {{- $drives := regexSplit "[\\s,]+" (join "," ($node.drives | default list)) -1 | compact -}}
  {{- range $drives -}}
    {{- if not (regexMatch "^(/dev/[^$]+|[0-9.]+[MGT](i?B?))$" .) -}}
      {{- fail (printf "the drive %s of node %s is neither a path in /dev nor the size of a file, such as 20G" . $name) -}}
    {{- end -}}
  {{- end -}}
  {{- $_ := set $node "drives" $drives -}}
  {{- $_ := set $node "witness" (eq (toString $node.witness) "true") -}}
  {{- if and $drives $node.witness -}}
    {{- fail (printf "node %s is a witness, so it cannot have drives" $name) -}}
  {{- else if not (or $drives $node.witness $node.site) -}}
    {{- fail (printf "give node %s drives, or take it out of cluster.nodes" $name) -}}
  {{- end -}}
{{- end -}}
{{- toJson $nodes -}}
{{- end }}

{{/* Not empty if the chart runs the clients. */}}
{{- define "storpool.runsClients" -}}
{{- if or (.Values.cluster).enabled (.Values.client).joinToken (.Values.client).existingSecret }}true{{ end -}}
{{- end }}

{{/* The pod of a host, up to its container's common arguments. Takes the root context and the role. */}}
{{- define "storpool.hostPod" -}}
{{- $root := first . -}}
{{- $role := last . -}}
{{- $directory := printf "%s/%s" (clean $root.Values.directory) $role -}}
{{- $installed := lookup "apps/v1" (ternary "Deployment" "DaemonSet" (eq $role "storage")) $root.Release.Namespace (printf "storpool-%s" $role) -}}
{{- range dig "spec" "template" "spec" "volumes" list $installed -}}
  {{- if and (eq .name "state") (ne .hostPath.path $directory) -}}
    {{- fail (printf "the hosts have their state in %s, so directory must stay; to move it, uninstall, move it on every node, and install again" (dir .hostPath.path)) -}}
  {{- end -}}
{{- end -}}
hostNetwork: true
shareProcessNamespace: true  # The sandbox collects orphaned processes.
enableServiceLinks: false  # Their variables would look like settings.
priorityClassName: system-node-critical
containers:
  - name: {{ $role }}
    image: {{ include "storpool.image" $root }}
    imagePullPolicy: {{ $root.Values.imagePullPolicy }}
    command: [storpool_pod, --config=/dev/null]
    env:
      - {name: STORPOOL_CONFIG, value: /run/pod/storpool.conf}  # for storpoolctl
      # No flag, which the image of 0.2.0 would refuse.
      - {name: STORPOOL_POD_KUBERNETES_NAMESPACE, value: {{ $root.Release.Namespace | quote }}}
      - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
      - {name: NODE_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
      - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
    readinessProbe:
      exec:
        command: [sed, "/^ready$/!q1", /run/pod/state]  # prints it, and fails unless it is "ready"
      periodSeconds: {{ $root.Values.readinessSeconds }}
      timeoutSeconds: 15
    terminationMessagePath: /run/pod/message
    terminationMessagePolicy: FallbackToLogsOnError
    securityContext:
      privileged: true
      readOnlyRootFilesystem: true
    args:
      - --role={{ $role }}
      - {{ printf "--directory=%s" $directory | quote }}
      - --node=$(NODE)
      - --node_ip=$(NODE_IP)
      - --port={{ $root.Values.cluster.port }}
      - --metrics={{ $root.Values.serviceMonitor.enabled }}
      {{- $settings := "" }}
      {{- range $key, $value := include "storpool.strings" $root.Values.settings | fromYaml }}
      {{- if not (hasPrefix (ternary "STORPOOL_CLIENT_" "STORPOOL_NODE_" (eq $role "storage")) $key) }}
      {{- $settings = printf "%s%s=%s\n" $settings $key (quote $value) }}
      {{- end }}
      {{- end }}
      - {{ printf "--settings=%s" $settings | quote }}
{{- end }}

{{/* The mounts that both kinds of pod have, and below their volumes. Take what hostPod takes. */}}
{{- define "storpool.hostMounts" -}}
- {name: state, mountPath: {{ printf "%s/%s" (clean (first .).Values.directory) (last .) | quote }}}
- {name: devices, mountPath: /dev}
- {name: status, mountPath: /run/pod}
- {name: scratch, mountPath: /tmp}
{{- end }}

{{- define "storpool.hostVolumes" -}}
- name: state
  hostPath: {path: {{ printf "%s/%s" (clean (first .).Values.directory) (last .) | quote }}, type: DirectoryOrCreate}
- name: devices
  hostPath: {path: /dev, type: Directory}
- name: status
  emptyDir: {medium: Memory}
- name: scratch
  emptyDir: {}
{{- end }}
