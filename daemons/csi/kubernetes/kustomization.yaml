# Generated from the Helm chart by daemons/csi/manifests.py.
# Deploy with kubectl apply -k DIRECTORY, after the steps in docs/integrations/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: storpool
resources:
  - driver.yaml
  - roles.yaml
  - controller.yaml
  - node.yaml
# Give each image the newName under which your nodes find it. The csi-* images are the sidecars of
# Kubernetes SIG Storage.
images:
  - {name: storpool-csi, newName: localhost/storpool-csi, newTag: 0.3.0}
  - {name: csi-node-driver-registrar, newTag: v2.15.0}
  - {name: csi-provisioner, newTag: v6.3.0}
  - {name: csi-attacher, newTag: v4.12.0}
  - {name: csi-resizer, newTag: v2.2.0}
  - {name: csi-snapshotter, newTag: v8.6.0}
