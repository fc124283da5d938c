apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: libstorpool.csi
spec:
  attachRequired: true  # Taking a volume from a node is what fences it.
  podInfoOnMount: false
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent]
