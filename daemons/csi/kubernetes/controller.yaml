# It keeps nothing, and may run anywhere that reaches metadata. Of two, each sidecar elects one.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: storpool-csi-controller
spec:
  replicas: 2
  selector:
    matchLabels: {app: storpool-csi-controller}
  template:
    metadata:
      labels: {app: storpool-csi-controller}
    spec:
      serviceAccountName: storpool-csi
      priorityClassName: system-cluster-critical
      # The node that is lost may be the one that has the controller.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: storpool-csi-controller}
      containers:
        - name: driver
          image: storpool-csi
          args:
            - --services=controller
            - --endpoint=unix:///csi/csi.sock
          # The other options are settings, so that kubectl exec finds them, too.
          env:
            - name: STORPOOL_CSI_METADATA
              valueFrom:
                secretKeyRef: {name: storpool-csi, key: metadata}
            - {name: STORPOOL_CSI_TOKEN_FILE, value: /key/token}
            - {name: STORPOOL_CSI_AUTHORITY, value: /key/authority.pem}
            - {name: STORPOOL_CSI_INSTANCE, value: kubernetes}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: key, mountPath: /key, readOnly: true}
        - name: provisioner
          image: csi-provisioner
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
            - --extra-create-metadata
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: attacher
          image: csi-attacher
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: resizer
          image: csi-resizer
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
            - --handle-volume-inuse-error=false
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: snapshotter
          image: csi-snapshotter
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
          volumeMounts:
            - {name: socket, mountPath: /csi}
      volumes:
        - name: socket
          emptyDir: {}
        - name: key
          secret: {secretName: storpool-csi, defaultMode: 0400}
