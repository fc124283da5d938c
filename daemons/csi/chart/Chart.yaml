apiVersion: v2
name: storpool
description: CSI driver for libstorpool, distributed block storage
type: application
version: 0.2.0
appVersion: 0.2.0
kubeVersion: ">=1.34.0-0"
