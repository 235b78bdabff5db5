{{- define "ashlar.labels" -}}
{app.kubernetes.io/name: ashlar-csi, app.kubernetes.io/component: {{ . }}}
{{- end }}

{{- define "ashlar.image" -}}
image: {{ required "Set image to the image of 'npm run image'" .Values.image | quote }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
{{- end }}

{{- define "ashlar.unprivileged" -}}
{allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
{{- end }}

{{- define "ashlar.onOpenShift" -}}
{{ if .Capabilities.APIVersions.Has "security.openshift.io/v1" }}true{{ end }}
{{- end }}

{{- define "ashlar.onEachNode" -}}
# Mounts read their callers' groups from /proc, and the holder watches the mounts' processes.
hostPID: true
hostNetwork: true
serviceAccountName: ashlar-csi-node
priorityClassName: {{ .Values.node.priorityClassName | quote }}
nodeSelector: {{ toJson .Values.node.nodeSelector }}
tolerations: {{ toJson .Values.node.tolerations }}
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
{{- end }}
