/**
 * @packageDocumentation
 * Transport: the real network, reconnecting RPC clients, and RPC servers with resource limits.
 */

export * from './client.ts'
export type { Recyclable } from './connection.ts'
export * from './server.ts'
export * from './tcp-network.ts'
export * from './hosts.ts'
export { authorityEnds, certificateEnd, checkServerTls } from './tls/context.ts'
export { checkCredentials, credentialsTls } from './tls/credentials.ts'
export { shadowedCertificates, TlsError, tlsFiles, unindentedPem } from './tls/files.ts'
export { endingOf } from './ending.ts'
export * from './privileged-ports.ts'
