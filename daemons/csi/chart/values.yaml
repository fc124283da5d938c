# Required: the addresses of the metadata daemons, each HOST:PORT.
metadata: []
# Required: the output of `storpoolctl token NAME create role operate project PROJECT`.
token: ""
# Required: the CA certificate from `storpoolctl access authority`.
authority: ""
# Replaces those three: a Secret with the keys metadata, token and authority.pem.
existingSecret: ""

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
  # Must select only nodes that run storpool_client.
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
