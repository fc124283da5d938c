apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: libstorpool.csi
spec:
  attachRequired: true  # Detaching a volume is what fences a failed node.
  podInfoOnMount: false
  fsGroupPolicy: File
  seLinuxMount: {{ .Values.seLinuxMount }}
  volumeLifecycleModes: [Persistent]
