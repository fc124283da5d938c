# Generated from the Helm chart by daemons/csi/manifests.py.
# The node service runs beside each storpool_client. It gets no credentials for the storage cluster
# or for Kubernetes.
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
      nodeSelector:
        kubernetes.io/os: linux
      tolerations:
        - operator: Exists
      containers:
        - name: driver
          image: storpool-csi
          imagePullPolicy: IfNotPresent
          livenessProbe:
            exec:
              command: [storpool_csi, --probe, "--endpoint=unix:///csi/csi.sock"]
            initialDelaySeconds: 10
            periodSeconds: 60
            timeoutSeconds: 15
          resources:
            requests:
              cpu: 10m
              memory: 64Mi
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
          imagePullPolicy: IfNotPresent
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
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
        # The directory, because the client recreates its socket at each start.
        - name: client
          hostPath: {path: /run/storpool, type: Directory}
        # Holds sparse files as large as a volume. tmpfs does not limit a file's length.
        - name: scratch
          emptyDir: {medium: Memory}
