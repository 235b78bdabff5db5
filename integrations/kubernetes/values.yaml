# Required: the image of `npm run image`, with its tag.
image: ''
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# Each store is a directory of a volume, and gets a StorageClass of its name. Without a store, the
# chart installs no controller, and serves only static volumes.
stores: {}
#  ashlar:
#    servers: [server1, server2]   # required
#    volume: gv0                   # required
#    tokenSecret: ashlar-token     # required: a Secret with the keys `token` and `ca.crt`
#    credentialsSecret: ashlar-credentials   # a Secret with the key `credentials`; only an open volume needs none
#    directory: /kubernetes
#    port: 24007
#    apiPort: 24080
#    defaultClass: false
#    reclaimPolicy: Delete
#    parameters: {onDelete: archive, mode: '0770'}
#    mountOptions: [noexec]

sidecars:
  # Required with a store: the `sig-storage` repository of the Kubernetes project's registry, or a mirror.
  repository: ''
  provisioner: csi-provisioner:v6.4.1
  resizer: csi-resizer:v2.3.1

# kubelet's --root-dir. On MicroK8s: /var/snap/microk8s/common/var/lib/kubelet
kubeletDirectory: /var/lib/kubelet

# Servers that DNS does not know. The controller does not get the node's /etc/hosts.
hostAliases: []
#  - {ip: 192.0.2.1, hostnames: [server1]}

controller:
  nodeSelector: {kubernetes.io/os: linux}
  tolerations: []
  resources:
    requests: {cpu: 10m, memory: 128Mi}

node:
  nodeSelector: {kubernetes.io/os: linux}
  tolerations: [{operator: Exists}]
  priorityClassName: system-node-critical
  # All mounts of a node share the container, so one that reaches a memory limit would end them all.
  # A rollout runs two of these pods on a node, so requests here can evict another pod from a full node.
  resources: {}

holder:
  # Its requests also reserve room for the node plug-in and its mounts.
  resources:
    requests: {cpu: 55m, memory: 320Mi}
