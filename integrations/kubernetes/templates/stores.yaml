{{- $stores := dict }}
{{- range $name, $store := .Values.stores }}
{{- $entry := pick $store "servers" "port" "apiPort" "volume" "directory" }}
{{- $_ := set $entry "tokenFile" (printf "/secrets/%s/token" $name) }}
{{- $_ = set $entry "authorityFile" (printf "/secrets/%s/ca.crt" $name) }}
{{- if $store.credentialsSecret }}
{{- $_ = set $entry "credentialsFile" (printf "/secrets/%s/credentials" $name) }}
{{- end }}
{{- $_ = set $stores $name $entry }}
{{- $policy := $store.reclaimPolicy | default "Delete" }}
{{- $parameters := merge (dict "store" $name) ($store.parameters | default dict) }}
{{- with $store.credentialsSecret }}
{{- $_ = set $parameters "csi.storage.k8s.io/node-stage-secret-name" . }}
{{- $_ = set $parameters "csi.storage.k8s.io/node-stage-secret-namespace" $.Release.Namespace }}
{{- end }}
{{- $present := lookup "storage.k8s.io/v1" "StorageClass" "" $name }}
{{- if and $present (eq $present.provisioner "csi.ashlar") (or (ne $present.reclaimPolicy $policy) (ne (toJson $present.parameters) (toJson $parameters))) }}
---
# These fields are immutable. This hook only deletes the class, which Helm then creates again. Existing volumes do not depend on it.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ quote $name }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
provisioner: csi.ashlar
allowVolumeExpansion: true
reclaimPolicy: {{ $policy }}
mountOptions: {{ $store.mountOptions | default list | toJson }}
parameters: {{ toJson $parameters }}
{{- end }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ quote $name }}
  annotations:
    storageclass.kubernetes.io/is-default-class: {{ $store.defaultClass | default false | quote }}
provisioner: csi.ashlar
allowVolumeExpansion: true
reclaimPolicy: {{ $policy }}
mountOptions: {{ $store.mountOptions | default list | toJson }}
parameters: {{ toJson $parameters }}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: ashlar-csi
  namespace: {{ quote .Release.Namespace }}
data:
  stores.json: {{ dict "stores" $stores | toJson | quote }}
