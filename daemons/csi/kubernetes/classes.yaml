# Generated from the Helm chart by daemons/csi/manifests.py.
# The parameter "template" must name a template of your storage cluster.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: "storpool"
provisioner: libstorpool.csi
allowVolumeExpansion: true
volumeBindingMode: WaitForFirstConsumer
reclaimPolicy: Delete
parameters:
  csi.storage.k8s.io/fstype: ext4
  template: t
---
apiVersion: storage.k8s.io/v1
kind: VolumeAttributesClass
metadata:
  name: "storpool-modest"
driverName: libstorpool.csi
parameters:
  bw: 100M
  iops: "1000"
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: "storpool"
driver: libstorpool.csi
deletionPolicy: Delete
