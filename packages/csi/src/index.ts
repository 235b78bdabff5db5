/**
 * @packageDocumentation
 * The CSI driver for Kubernetes. Only `ashlar csi` loads it.
 */

export { runController } from './controller/plugin.ts'
export { convertVolumes } from './convert.ts'
export { type CsiClient, csiClient } from './grpc/client.ts'
export { Enumeration } from './grpc/codec.ts'
export { AccessMode, SERVICES } from './grpc/services.ts'
export type { OptionParser } from './mount-options.ts'
export { runHolder, runNode } from './node/plugin.ts'
