/** Options of protocol/server. Per-brick keys (`auth.addr.<brick>.allow` …) are read as texts. */

import { defineOptions } from '@ashlar/core'
import {
  brickGenerationOptions,
  growthOptions,
  healGenerationOptions,
  keepaliveOptions,
  tlsOptions,
} from '@ashlar/formats'

export const serverOptions = defineOptions({
  'listen-port': { kind: 'int', min: 0, max: 65_535, doc: 'TCP port to serve; 0 takes any.' },
  'transport.socket.listen-port': {
    kind: 'int',
    min: 0,
    max: 65_535,
    doc: 'The same under the name of the socket transport.',
  },
  'transport.socket.bind-address': { kind: 'string', doc: 'Address to listen on; all by default.' },
  'transport.socket.listen-path': { kind: 'path', doc: 'Unix socket to listen on instead.' },
  ...keepaliveOptions,
  ...tlsOptions,
  ...healGenerationOptions,
  ...brickGenerationOptions,
  ...growthOptions,
  'flush-interval': {
    kind: 'time',
    default: '1',
    min: 0,
    max: 3600,
    doc: "Seconds after a client's change at which a brick syncs its file system.",
    details: '0 leaves that to the kernel, which takes about 30 s. `sync` does not reach a mount.',
  },
  'admit-by-credentials': {
    kind: 'bool',
    default: 'off',
    doc: 'Admit a client with credentials from any address and port, and encrypt its connections.',
    details: 'New volumes have it on. auth.reject still applies.',
  },
  'credentials-file': {
    kind: 'path',
    doc: 'The server’s credentials, with which a volume that is not secure accepts those of clients.',
  },
  'read-write-clients': {
    kind: 'string',
    doc: 'Fingerprints of the certificates that may use the volume, separated by commas.',
  },
  'read-only-clients': { kind: 'string', doc: 'The same for clients that may only read.' },
  'read-only': { kind: 'bool', default: 'off', doc: 'Let every client only read.' },
  'rpc-auth-allow-insecure': {
    kind: 'bool',
    default: 'on',
    doc: 'Accept clients from ports above 1023.',
  },
  'strict-auth-accept': {
    kind: 'bool',
    default: 'off',
    doc: 'Refuse clients that show no user name.',
  },
  'dynamic-auth': {
    kind: 'bool',
    default: 'on',
    doc: 'Apply changed auth rules to connected clients.',
    details: 'Clients that the rules no longer admit are disconnected.',
  },
  'root-squash': {
    kind: 'bool',
    default: 'off',
    doc: 'Treat root of clients as the anonymous user.',
  },
  'all-squash': {
    kind: 'bool',
    default: 'off',
    doc: 'Treat every user of clients as the anonymous user.',
  },
  anonuid: {
    kind: 'int',
    default: '65534',
    min: 0,
    max: 4_294_967_295,
    doc: 'User id of the anonymous user.',
  },
  anongid: {
    kind: 'int',
    default: '65534',
    min: 0,
    max: 4_294_967_295,
    doc: 'Group id of the anonymous user.',
  },
  'manage-gids': {
    kind: 'bool',
    default: 'off',
    doc: 'Resolve the groups of users on the server.',
  },
  'gid-timeout': {
    kind: 'int',
    default: '300',
    doc: 'Seconds for which the groups of a user are cached.',
    details: 'It applies with manage-gids.',
  },
  'inode-lru-limit': {
    kind: 'int',
    min: 0,
    doc: 'Number of unreferenced inodes that a brick caches.',
    details: '0: no limit.',
  },
  'statedump-path': { kind: 'path', doc: 'Directory for statedumps.' },
  'rpc.outstanding-rpc-limit': {
    kind: 'int',
    default: '256',
    min: 0,
    max: 65_536,
    doc: 'Maximum number of requests in flight per client.',
    details: '0 means the default.',
  },
})

export type ServerOptions = typeof serverOptions
