# Generated from the Helm chart by daemons/csi/manifests.py.
# Source: storpool/templates/client.yaml
# Each worker's client, as a restricted host. It gets no credentials for Kubernetes.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: storpool-client
  namespace: "default"
spec:
  selector:
    matchLabels: {app: storpool-client}
  template:
    metadata:
      labels: {app: storpool-client}
    spec:
      automountServiceAccountToken: false
      nodeSelector:
        kubernetes.io/os: linux
      tolerations:
        - operator: Exists
      hostNetwork: true
      shareProcessNamespace: true  # The sandbox collects orphaned processes.
      enableServiceLinks: false  # Their variables would look like settings.
      priorityClassName: system-node-critical
      containers:
        - name: client
          image: "localhost/storpool-csi:0.3.0"
          imagePullPolicy: IfNotPresent
          command: [storpool_pod, --config=/dev/null]
          env:
            - {name: STORPOOL_CONFIG, value: /run/pod/storpool.conf}  # for storpoolctl
            # No flag, which the image of 0.2.0 would refuse.
            - {name: STORPOOL_POD_KUBERNETES_NAMESPACE, value: "default"}
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: NODE_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          readinessProbe:
            exec:
              command: [sed, "/^ready$/!q1", /run/pod/state]  # prints it, and fails unless it is "ready"
            periodSeconds: 10
            timeoutSeconds: 15
          terminationMessagePath: /run/pod/message
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            privileged: true
            readOnlyRootFilesystem: true
          args:
            - --role=client
            - "--directory=/var/lib/storpool-kubernetes/client"
            - --node=$(NODE)
            - --node_ip=$(NODE_IP)
            - --port=7480
            - --metrics=false
            - "--settings=STORPOOL_CLIENT_DEVICES=\"none\"\nSTORPOOL_CLIENT_NBD=\"$(NODE_IP):10809\"\nSTORPOOL_CLIENT_SOCKET=\"/run/storpool/client.sock\"\n"
            - --join_token_file=/join/token
            - --sites=/sites
            - --has_storage_pods=true
          resources:
            requests:
              cpu: 100m
              memory: 128Mi
          volumeMounts:
            - {name: state, mountPath: "/var/lib/storpool-kubernetes/client"}
            - {name: devices, mountPath: /dev}
            - {name: status, mountPath: /run/pod}
            - {name: scratch, mountPath: /tmp}
            - {name: run, mountPath: /run/storpool}
            - {name: modules, mountPath: /lib/modules, readOnly: true}
            - {name: join, mountPath: /join, readOnly: true}
            - {name: sites, mountPath: /sites, readOnly: true}
      volumes:
        - name: state
          hostPath: {path: "/var/lib/storpool-kubernetes/client", type: DirectoryOrCreate}
        - name: devices
          hostPath: {path: /dev, type: Directory}
        - name: status
          emptyDir: {medium: Memory}
        - name: scratch
          emptyDir: {}
        - name: run
          hostPath: {path: /run/storpool, type: DirectoryOrCreate}
        - name: modules
          hostPath: {path: /lib/modules}
        # Optional, because a client that has joined must start without them.
        - name: join
          secret:
            secretName: "storpool-client"
            optional: true
            defaultMode: 0400
        - name: sites
          configMap: {name: storpool-sites, optional: true}
---
# Source: storpool/templates/storage.yaml
# One pod on each storage node: the host port keeps a second one away. Unlike the pods of a
# DaemonSet, these are evicted by a drain, so the budget below applies.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: storpool-storage
  namespace: "default"
spec:
  replicas: 3
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  progressDeadlineSeconds: 86400
  selector:
    matchLabels: {app: storpool-storage}
  template:
    metadata:
      labels: {app: storpool-storage}
    spec:
      serviceAccountName: storpool-storage
      terminationGracePeriodSeconds: 86400  # A deleted pod serves on until it can be spared.
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchFields:
                - key: metadata.name
                  operator: In
                  values:
                  - node1
              - matchFields:
                - key: metadata.name
                  operator: In
                  values:
                  - node2
              - matchFields:
                - key: metadata.name
                  operator: In
                  values:
                  - node3
      nodeSelector:
        {}
      tolerations:
        - effect: NoExecute
          operator: Exists
        - key: node-role.kubernetes.io/control-plane
          operator: Exists
        - key: node.kubernetes.io/disk-pressure
          operator: Exists
        - key: node.kubernetes.io/memory-pressure
          operator: Exists
      hostNetwork: true
      shareProcessNamespace: true  # The sandbox collects orphaned processes.
      enableServiceLinks: false  # Their variables would look like settings.
      priorityClassName: system-node-critical
      containers:
        - name: storage
          image: "localhost/storpool-csi:0.3.0"
          imagePullPolicy: IfNotPresent
          command: [storpool_pod, --config=/dev/null]
          env:
            - {name: STORPOOL_CONFIG, value: /run/pod/storpool.conf}  # for storpoolctl
            # No flag, which the image of 0.2.0 would refuse.
            - {name: STORPOOL_POD_KUBERNETES_NAMESPACE, value: "default"}
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: NODE_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          readinessProbe:
            exec:
              command: [sed, "/^ready$/!q1", /run/pod/state]  # prints it, and fails unless it is "ready"
            periodSeconds: 10
            timeoutSeconds: 15
          terminationMessagePath: /run/pod/message
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            privileged: true
            readOnlyRootFilesystem: true
          args:
            - --role=storage
            - "--directory=/var/lib/storpool-kubernetes/storage"
            - --node=$(NODE)
            - --node_ip=$(NODE_IP)
            - --port=7480
            - --metrics=false
            - "--settings="
            - --pod=$(POD)
            - "--cluster_name=local.one"
            - --encrypt_traffic=true
            - "--nodes=node1 drives=512M\nnode2 drives=512M\nnode3 drives=512M\n"
          ports:
            - {name: metadata, containerPort: 7480}
          resources:
            requests:
              cpu: 250m
              memory: 512Mi
          volumeMounts:
            - {name: state, mountPath: "/var/lib/storpool-kubernetes/storage"}
            - {name: devices, mountPath: /dev}
            - {name: status, mountPath: /run/pod}
            - {name: scratch, mountPath: /tmp}
      volumes:
        - name: state
          hostPath: {path: "/var/lib/storpool-kubernetes/storage", type: DirectoryOrCreate}
        - name: devices
          hostPath: {path: /dev, type: Directory}
        - name: status
          emptyDir: {medium: Memory}
        - name: scratch
          emptyDir: {}
