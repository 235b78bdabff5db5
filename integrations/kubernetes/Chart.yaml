apiVersion: v2
name: ashlar-csi
description: The CSI driver for Ashlar and GlusterFS volumes
version: 0.5.0
appVersion: 0.5.0
kubeVersion: '>=1.26.0-0'
