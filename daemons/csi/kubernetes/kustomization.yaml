# kubectl apply -k THIS-FOLDER; docs/integrations/kubernetes.md says what comes before.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: storpool
resources:
  - driver.yaml
  - roles.yaml
  - controller.yaml
  - node.yaml
# Give each a newName: where your machines get it from. The sidecars are those of Kubernetes'
# SIG Storage.
images:
  - {name: storpool-csi, newTag: 0.1.0}
  - {name: csi-provisioner, newTag: v6.0.0}
  - {name: csi-attacher, newTag: v4.10.0}
  - {name: csi-resizer, newTag: v2.0.0}
  - {name: csi-snapshotter, newTag: v8.4.0}
  - {name: csi-node-driver-registrar, newTag: v2.15.0}
