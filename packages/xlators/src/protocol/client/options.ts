/** Options of protocol/client. All volfile options are also sent to the brick in SETVOLUME. */

import { defineOptions } from '@ashlar/core'
import {
  brickGenerationOptions,
  growthOptions,
  healGenerationOptions,
  keepaliveOptions,
  tlsOptions,
} from '@ashlar/formats'

export const clientOptions = defineOptions({
  'remote-host': { kind: 'string', doc: 'Host of the brick.' },
  'remote-port': {
    kind: 'int',
    min: 1,
    max: 65_535,
    doc: 'Port of the brick. Default: the one that the portmap on its host returns.',
  },
  'remote-subvolume': { kind: 'string', doc: 'Path of the brick on its host.' },
  'transport.socket.connect-path': {
    kind: 'path',
    doc: 'Unix socket of the brick instead of a host.',
  },
  ...keepaliveOptions,
  ...tlsOptions,
  ...healGenerationOptions,
  ...brickGenerationOptions,
  ...growthOptions,
  // Off by default: the ping timeout detects a dead brick sooner.
  'transport.tcp-user-timeout': { ...keepaliveOptions['transport.tcp-user-timeout'], default: '0' },
  'ping-timeout': {
    kind: 'time',
    default: '42',
    min: 0,
    max: 1013,
    doc: 'Seconds of silence after which a client disconnects from a brick.',
    details: 'It counts while calls are outstanding; 0: never.',
  },
  'failover-timeout': {
    kind: 'time',
    default: '3',
    min: 0,
    max: 1013,
    doc: 'Seconds of silence after which a client goes on without a brick, if the rest of its set can.',
    details:
      'Bricks also revoke the internal locks of a client that is silent for so long and blocks another. 0: off.',
  },
  'frame-timeout': {
    kind: 'time',
    default: '1800',
    min: 0,
    max: 86_400,
    doc: 'Seconds after which a request without a reply fails, unless it waits for a lock.',
  },
  'client-bind-insecure': {
    kind: 'bool',
    default: 'on',
    doc: 'Connect from any port; off: from a port below 1024, which needs root.',
  },
  'send-gids': { kind: 'bool', default: 'on', doc: 'Send all groups of the caller, not only one.' },
  'strict-locks': {
    kind: 'bool',
    default: 'off',
    doc: 'Count a lock as broken on a brick of GlusterFS after any reconnect.',
    details:
      "Such a brick cannot tell whether another program has held the lock. Ashlar's bricks can tell.",
  },
})

export type ClientOptions = typeof clientOptions
