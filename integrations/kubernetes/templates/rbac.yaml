{{- if .Values.stores }}
# Only the sidecars use the Kubernetes API. They need no Secrets, pods, snapshots or attachments.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ashlar-csi-controller
  namespace: {{ quote .Release.Namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ashlar-csi-controller
rules:
  - {apiGroups: [''], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [''], resources: [persistentvolumeclaims], verbs: [get, list, watch, update]}
  - {apiGroups: [''], resources: [persistentvolumeclaims/status], verbs: [patch]}
  - {apiGroups: [''], resources: [events], verbs: [list, watch, create, update, patch]}
  - {apiGroups: [''], resources: [nodes], verbs: [get, list, watch]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses, csinodes], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ashlar-csi-controller
  namespace: {{ quote .Release.Namespace }}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, list, watch, create, update, delete]}
{{- range list "ClusterRole" "Role" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ . }}Binding
metadata:
  name: ashlar-csi-controller
  {{- if eq . "Role" }}
  namespace: {{ quote $.Release.Namespace }}
  {{- end }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ . }}, name: ashlar-csi-controller}
subjects:
  - {kind: ServiceAccount, name: ashlar-csi-controller, namespace: {{ quote $.Release.Namespace }}}
{{- end }}
{{- end }}
