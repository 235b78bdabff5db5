# The node plug-in finds a volume's claim, and reports the volume's condition as an event of it.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ashlar-csi-node
  namespace: {{ quote .Release.Namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ashlar-csi-node
rules:
  - {apiGroups: [''], resources: [persistentvolumes], verbs: [get]}
  - {apiGroups: [''], resources: [events], verbs: [create]}
  {{- if include "ashlar.onOpenShift" . }}
  - {apiGroups: [security.openshift.io], resources: [securitycontextconstraints], resourceNames: [privileged], verbs: [use]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ashlar-csi-node
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ashlar-csi-node}
subjects:
  - {kind: ServiceAccount, name: ashlar-csi-node, namespace: {{ quote .Release.Namespace }}}
