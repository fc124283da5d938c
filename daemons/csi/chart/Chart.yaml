apiVersion: v2
name: storpool
description: libstorpool, distributed block storage, and its CSI driver
type: application
version: 0.3.0
appVersion: 0.3.0
kubeVersion: ">=1.34.0-0"
