# Either run the storage cluster in Kubernetes:
cluster:
  enabled: false
  # By node name. Each has `drives` or `witness: true`, and optionally `site`, `rack` and `address`.
  # A node annotation storage.libstorpool.csi/KEY does the same. A size stands for a file.
  #   node1: {drives: [/dev/disk/by-id/nvme-A, /dev/disk/by-id/nvme-B]}
  #   node2: {drives: [20G]}
  nodes: {}
  # LOCATION.CLUSTER. Name and port cannot be changed later.
  name: local.one
  # The first of the thirteen ports that a node may use.
  port: 7480
  # Without it, a worker could read or alter the traffic of others. It costs about 40% of the IOPS.
  encryptTraffic: true
  # Must not tolerate node.kubernetes.io/unschedulable, or a drained node gets its pod back.
  tolerations:
    - {operator: Exists, effect: NoExecute}
    - {operator: Exists, key: node-role.kubernetes.io/control-plane}
    - {operator: Exists, key: node.kubernetes.io/disk-pressure}
    - {operator: Exists, key: node.kubernetes.io/memory-pressure}
  resources:
    requests: {cpu: 250m, memory: 512Mi}

# Or use an outside cluster. The addresses of its metadata daemons, each HOST:PORT.
metadata: []
# The output of `storpoolctl token NAME create role operate project PROJECT`.
token: ""
# The CA certificate from `storpoolctl access authority`.
authority: ""
# Replaces those three: a Secret with the keys metadata, token and authority.pem.
existingSecret: ""

# The chart runs the workers' clients for its own cluster, and for an outside one that gives a token.
client:
  # From `storpoolctl cluster token restricted`. Only new workers need it.
  joinToken: ""
  # Replaces it: a Secret with the key token.
  existingSecret: ""
  # In addition to node.nodeSelector, to leave out the nodes whose client comes from the package.
  nodeSelector: {}
  resources:
    requests: {cpu: 100m, memory: 128Mi}

# Where the storage pods and the clients keep their state on each node. It must survive a reboot.
directory: /var/lib/storpool-kubernetes
# Keys of storpool.conf for those pods, such as STORPOOL_NODE_DISK_MEMORY: 1G.
settings: {}
# Between their readiness probes.
readinessSeconds: 10

serviceMonitor:
  # Needs cluster.enabled and the Prometheus Operator.
  enabled: false
  labels: {}

# Kubernetes clusters that share one storage cluster each need a different value.
instance: kubernetes

image:
  # The default is the name under which `ctr images import` stores storpool-csi.tar.
  repository: localhost/storpool-csi
  # Empty: the chart's appVersion.
  tag: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

sidecars:
  # Required: the HOST/PATH that holds the images of Kubernetes SIG Storage, or your copies.
  registry: ""
  tags:
    provisioner: v6.3.0
    attacher: v4.12.0
    resizer: v2.2.0
    snapshotter: v8.6.0
    node-driver-registrar: v2.15.0
  resources:
    requests: {cpu: 10m, memory: 32Mi}

controller:
  replicas: 2
  nodeSelector: {kubernetes.io/os: linux}
  tolerations: []
  resources:
    requests: {cpu: 10m, memory: 32Mi}

node:
  # The nodes that can use volumes. Each needs a client, from this chart or from the package.
  nodeSelector: {kubernetes.io/os: linux}
  tolerations:
    - operator: Exists
  kubeletDir: /var/lib/kubelet
  # A memory limit must leave space for building a file system, including the whole XFS log.
  resources:
    requests: {cpu: 10m, memory: 64Mi}

# Lets kubelet set a volume's SELinux label with a mount option instead of relabeling each file.
seLinuxMount: false

# Kubernetes cannot change the parameters or reclaim policy of an existing class.
storageClass:
  # Empty: no class is created.
  name: storpool
  # Whether claims that name no class use this one.
  default: false
  reclaimPolicy: Delete
  mountOptions: []
  fsType: ext4
  # Also mkfsOptions, iops, bw and limitType.
  parameters:
    template: default

# Each class's QoS limits: iops, bw and limitType.
volumeAttributesClasses:
  storpool-modest: {iops: 1000, bw: 100M}

snapshots:
  # Needs the snapshot CRDs and the snapshot controller.
  enabled: true
  # Empty: no class is created.
  className: storpool
  deletionPolicy: Delete
