{{- $stores := dict }}
{{- range $name, $store := .Values.stores }}
{{- $entry := pick $store "servers" "port" "apiPort" "volume" "directory" }}
{{- $_ := set $entry "tokenFile" (printf "/secrets/%s/token" $name) }}
{{- $_ = set $entry "authorityFile" (printf "/secrets/%s/ca.crt" $name) }}
{{- if $store.credentialsSecret }}
{{- $_ = set $entry "credentialsFile" (printf "/secrets/%s/credentials" $name) }}
{{- end }}
{{- $_ = set $stores $name $entry }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ quote $name }}
  annotations:
    storageclass.kubernetes.io/is-default-class: {{ $store.defaultClass | default false | quote }}
provisioner: csi.ashlar
allowVolumeExpansion: true
reclaimPolicy: {{ $store.reclaimPolicy | default "Delete" }}
mountOptions: {{ $store.mountOptions | default list | toJson }}
parameters:
  store: {{ quote $name }}
  {{- range $key, $value := $store.parameters }}
  {{ $key }}: {{ quote $value }}
  {{- end }}
  {{- with $store.credentialsSecret }}
  csi.storage.k8s.io/node-stage-secret-name: {{ quote . }}
  csi.storage.k8s.io/node-stage-secret-namespace: {{ quote $.Release.Namespace }}
  {{- end }}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: ashlar-csi
  namespace: {{ quote .Release.Namespace }}
data:
  stores.json: {{ dict "stores" $stores | toJson | quote }}
