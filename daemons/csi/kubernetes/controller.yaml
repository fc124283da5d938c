# Generated from the Helm chart by daemons/csi/manifests.py.
# The controller is stateless and may run on any node that reaches metadata. Each sidecar elects a
# leader among the replicas.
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
      nodeSelector:
        kubernetes.io/os: linux
      # A failed node may be the one that runs the controller.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: storpool-csi-controller}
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
              memory: 32Mi
          args:
            - --services=controller
            - --endpoint=unix:///csi/csi.sock
          # The other options are in the environment, so that kubectl exec uses them too.
          env:
            - name: STORPOOL_CSI_METADATA
              valueFrom:
                secretKeyRef: {name: "storpool-csi", key: metadata}
            - {name: STORPOOL_CSI_TOKEN_FILE, value: /key/token}
            - {name: STORPOOL_CSI_AUTHORITY, value: /key/authority.pem}
            - {name: STORPOOL_CSI_INSTANCE, value: "kubernetes"}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: key, mountPath: /key, readOnly: true}
        - name: provisioner
          image: csi-provisioner
          imagePullPolicy: IfNotPresent
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
            - --http-endpoint=:8080
            - --extra-create-metadata
          livenessProbe:
            httpGet: {path: /healthz/leader-election, port: 8080}
            initialDelaySeconds: 10
            periodSeconds: 20
            timeoutSeconds: 10
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: attacher
          image: csi-attacher
          imagePullPolicy: IfNotPresent
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
            - --http-endpoint=:8081
          livenessProbe:
            httpGet: {path: /healthz/leader-election, port: 8081}
            initialDelaySeconds: 10
            periodSeconds: 20
            timeoutSeconds: 10
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: resizer
          image: csi-resizer
          imagePullPolicy: IfNotPresent
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
            - --http-endpoint=:8082
            - --handle-volume-inuse-error=false
          livenessProbe:
            httpGet: {path: /healthz/leader-election, port: 8082}
            initialDelaySeconds: 10
            periodSeconds: 20
            timeoutSeconds: 10
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: snapshotter
          image: csi-snapshotter
          imagePullPolicy: IfNotPresent
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
            - --http-endpoint=:8083
          livenessProbe:
            httpGet: {path: /healthz/leader-election, port: 8083}
            initialDelaySeconds: 10
            periodSeconds: 20
            timeoutSeconds: 10
          volumeMounts:
            - {name: socket, mountPath: /csi}
      volumes:
        - name: socket
          emptyDir: {}
        - name: key
          secret: {secretName: "storpool-csi", defaultMode: 0400}
