# On each machine that has a storpool_client. It gets no key of the cluster, and none of Kubernetes.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: storpool-csi-node
spec:
  selector:
    matchLabels: {app: storpool-csi-node}
  template:
    metadata:
      labels: {app: storpool-csi-node}
    spec:
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      tolerations:
        - operator: Exists
      containers:
        - name: driver
          image: storpool-csi
          args:
            - --services=node
            - --endpoint=unix:///csi/csi.sock
          securityContext:
            privileged: true
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: kubelet, mountPath: /var/lib/kubelet, mountPropagation: Bidirectional}
            - {name: devices, mountPath: /dev}
            - {name: client, mountPath: /run/storpool}
            - {name: scratch, mountPath: /tmp}
        - name: registrar
          image: csi-node-driver-registrar
          args:
            - --csi-address=/csi/csi.sock
            - --kubelet-registration-path=/var/lib/kubelet/plugins/libstorpool.csi/csi.sock
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: registration, mountPath: /registration}
      volumes:
        - name: socket
          hostPath: {path: /var/lib/kubelet/plugins/libstorpool.csi, type: DirectoryOrCreate}
        - name: registration
          hostPath: {path: /var/lib/kubelet/plugins_registry, type: Directory}
        - name: kubelet
          hostPath: {path: /var/lib/kubelet, type: Directory}
        - name: devices
          hostPath: {path: /dev, type: Directory}
        # The folder, not the socket: that is made anew by each start of the client.
        - name: client
          hostPath: {path: /run/storpool, type: Directory}
        # A file there is as large as a volume, and sparse: memory has no limit to its length.
        - name: scratch
          emptyDir: {medium: Memory}
