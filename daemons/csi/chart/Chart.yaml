apiVersion: v2
name: storpool
description: CSI driver for libstorpool, distributed block storage
type: application
version: 0.1.0
appVersion: 0.1.0
kubeVersion: ">=1.34.0-0"
