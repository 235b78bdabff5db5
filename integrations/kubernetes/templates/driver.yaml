apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: csi.ashlar
spec:
  attachRequired: false
  fsGroupPolicy: File
  volumeLifecycleModes: [Persistent]
