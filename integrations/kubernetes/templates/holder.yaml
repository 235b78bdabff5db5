apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ashlar-csi-holder
  namespace: {{ quote .Release.Namespace }}
spec:
  selector:
    matchLabels: {{ include "ashlar.labels" "holder" }}
  # It must not restart together with the node plug-in.
  updateStrategy: {type: OnDelete}
  template:
    metadata:
      labels: {{ include "ashlar.labels" "holder" }}
    spec:
      {{- include "ashlar.onEachNode" . | nindent 6 }}
      automountServiceAccountToken: false
      containers:
        - name: holder
          {{- include "ashlar.image" . | nindent 10 }}
          args: [csi, holder]
          securityContext: {{ include "ashlar.unprivileged" . }}
          resources: {{ toJson (.Values.holder).resources }}
          volumeMounts:
            - {name: state, mountPath: /run/ashlar-csi}
      volumes:
        - {name: state, hostPath: {path: /run/ashlar-csi, type: DirectoryOrCreate}}
