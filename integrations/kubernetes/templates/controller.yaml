{{- if .Values.stores }}
{{- $repository := required "Set sidecars.repository to the repository that has csi-provisioner and csi-resizer" .Values.sidecars.repository }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ashlar-csi-controller
  namespace: {{ quote .Release.Namespace }}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {{ include "ashlar.labels" "controller" }}
  template:
    metadata:
      labels: {{ include "ashlar.labels" "controller" }}
    spec:
      serviceAccountName: ashlar-csi-controller
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
        {{- /* OpenShift assigns the ids itself, and rejects others. */}}
        {{- if not (include "ashlar.onOpenShift" .) }}
        runAsUser: 65532
        runAsGroup: 65532
        {{- end }}
      hostAliases: {{ toJson .Values.hostAliases }}
      nodeSelector: {{ toJson .Values.controller.nodeSelector }}
      tolerations: {{ toJson .Values.controller.tolerations }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      containers:
        - name: plugin
          {{- include "ashlar.image" . | nindent 10 }}
          args: [csi, controller, --socket=/csi/csi.sock, --config=/config/stores.json]
          securityContext: {{ include "ashlar.unprivileged" . }}
          resources: {{ toJson .Values.controller.resources }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: config, mountPath: /config}
            {{- range $name, $_ := .Values.stores }}
            - {name: store-{{ $name }}, mountPath: /secrets/{{ $name }}}
            {{- end }}
        {{- $flags := dict "provisioner" "--extra-create-metadata, --worker-threads=8" "resizer" "--handle-volume-inuse-error=false" }}
        {{- range $name, $own := $flags }}
        - name: {{ $name }}
          image: {{ printf "%s/%s" $repository (get $.Values.sidecars $name) | quote }}
          imagePullPolicy: {{ $.Values.imagePullPolicy }}
          args: [--csi-address=/csi/csi.sock, --leader-election, --timeout=120s, {{ $own }}]
          securityContext: {{ include "ashlar.unprivileged" $ }}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          volumeMounts:
            - {name: socket, mountPath: /csi}
        {{- end }}
      volumes:
        - {name: socket, emptyDir: {}}
        - {name: config, configMap: {name: ashlar-csi}}
        {{- range $name, $store := .Values.stores }}
        - name: store-{{ $name }}
          projected:
            sources:
              - secret: {name: {{ quote $store.tokenSecret }}}
              {{- with $store.credentialsSecret }}
              - secret: {name: {{ quote . }}}
              {{- end }}
        {{- end }}
{{- end }}
