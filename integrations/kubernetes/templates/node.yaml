{{- $kubelet := clean .Values.kubeletDirectory }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ashlar-csi-node
  namespace: {{ quote .Release.Namespace }}
spec:
  selector:
    matchLabels: {{ include "ashlar.labels" "node" }}
  # The new pod takes the mounts over from the old one, and only then becomes ready.
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels: {{ include "ashlar.labels" "node" }}
    spec:
      {{- include "ashlar.onEachNode" . | nindent 6 }}
      hostAliases: {{ toJson .Values.hostAliases }}
      # A deleted pod serves its mounts for so long, or until its replacement has them.
      terminationGracePeriodSeconds: 300
      containers:
        - name: plugin
          {{- include "ashlar.image" . | nindent 10 }}
          args:
            - csi
            - node
            - --node-id=$(NODE_NAME)
            - --socket={{ $kubelet }}/plugins/csi.ashlar/csi.sock
            - --registration-socket={{ $kubelet }}/plugins_registry/csi.ashlar.sock
            - --config=/config/stores.json
            - --ready-file=/ready
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          securityContext: {privileged: true}
          # There is no liveness probe: a restart would be a crash of every mount on the node.
          readinessProbe:
            exec: {command: [test, -e, /ready]}
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{ toJson .Values.node.resources }}
          volumeMounts:
            - {name: kubelet, mountPath: {{ quote $kubelet }}, mountPropagation: Bidirectional}
            - {name: state, mountPath: /run/ashlar-csi}
            - {name: config, mountPath: /config}
      volumes:
        - {name: kubelet, hostPath: {path: {{ quote $kubelet }}, type: Directory}}
        - {name: state, hostPath: {path: /run/ashlar-csi, type: DirectoryOrCreate}}
        - {name: config, configMap: {name: ashlar-csi}}
