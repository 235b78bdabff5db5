/** The usage of `ashlar csi`, apart from the driver so that `ashlar --help` does not load that. */

export const STATE_DIRECTORY = '/run/ashlar-csi'

export const CSI_USAGE = `Usage: ashlar csi convert [FILE]
       ashlar csi controller --socket PATH --config FILE
       ashlar csi node --socket PATH --node-id NAME [--config FILE] [--state DIRECTORY]
                       [--registration-socket PATH] [--ready-file FILE]
       ashlar csi holder [--state DIRECTORY]

The Kubernetes driver. 'convert' reads PersistentVolumes and their Endpoints, as YAML or JSON, and prints
the volumes of type glusterfs as volumes of this driver. The Helm chart runs the other commands.

  --socket PATH               where to serve CSI
  --config FILE               the stores that hold claims, as JSON
  --state DIRECTORY           shared by a node's plug-ins and its holder [${STATE_DIRECTORY}]
  --registration-socket PATH  a socket in kubelet's plugins_registry
  --ready-file FILE           created when all mounts are taken over from the previous plug-in`
