# To be changed: "t" is a template of your cluster.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: storpool
provisioner: libstorpool.csi
allowVolumeExpansion: true
volumeBindingMode: WaitForFirstConsumer
parameters:
  template: t
  csi.storage.k8s.io/fstype: ext4
---
apiVersion: storage.k8s.io/v1
kind: VolumeAttributesClass
metadata:
  name: storpool-modest
driverName: libstorpool.csi
parameters:
  iops: "1000"
  bw: 100M
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: storpool
driver: libstorpool.csi
deletionPolicy: Delete
