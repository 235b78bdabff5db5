/**
 * GlusterFS's ways to configure glusterd: the options of the `mgmt/glusterd` translator, from
 * glusterd.vol or from `--xlator-option management.KEY=VALUE`.
 */

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  decodeEditedText,
  managementOptions,
  type Network,
  parseBoolean,
  type TlsSettings,
} from '@ashlar/core'
import { checkServerTls } from '@ashlar/transport'
import { DEFAULT_WORK_DIRECTORY, parsePort, type SettingsInput } from './settings.ts'

/** Options that only tune GlusterFS's own transport or transactions. */
const WITHOUT_EFFECT =
  /^(transport-type|ping-timeout|event-threads|(mgmt-v3-)?lock-time(r|out)|transport\.(socket\.(keepalive.*|read-fail-log)|listen-backlog|rdma\..*))$/

type Reader = (value: string, key: string) => SettingsInput

const READERS: Readonly<Record<string, Reader>> = {
  'working-directory': workDirectory => ({ workDirectory }),
  'run-directory': runDirectory => ({ runDirectory }),
  'logging-directory': logDirectory => ({ logDirectory }),
  'glusterd-sockfile': apiSocket => ({ apiSocket }),
  'transport.socket.bind-address': bindAddress => ({ bindAddress }),
  'transport.socket.listen-port': (value, key) => ({ port: parsePort(key, value) }),
  'base-port': (value, key) => ({ basePort: parsePort(key, value) }),
  'max-port': (value, key) => ({ maxPort: parsePort(key, value) }),
  'transport.address-family': (value, key) => {
    if (value === 'inet' || value === 'inet6') return { addressFamily: value }
    throw new Error(`${key}: '${value}' is neither inet nor inet6`)
  },
  'join-token-file': joinTokenFile => ({ joinTokenFile }),
  'new-volume-allow': newVolumeAllow => ({ newVolumeAllow }),
  'etcd-program': etcdProgram => ({ etcdProgram }),
  'etcd-endpoints': value => ({ etcdEndpoints: value.split(',') }),
  'etcd-ca-file': etcdCaFile => ({ etcdCaFile }),
  'etcd-cert-file': etcdCertFile => ({ etcdCertFile }),
  'etcd-key-file': etcdKeyFile => ({ etcdKeyFile }),
}

/** The options in a glusterd.vol. A missing file is an error only if it is `required`. */
export function readSettingsFile(file: string, required: boolean): Map<string, string> {
  if (!required && !existsSync(file)) return new Map()
  try {
    return managementOptions(decodeEditedText(readFileSync(file)))
  } catch (error) {
    throw new Error(`${file}: ${(error as Error).message}`, { cause: error })
  }
}

/** Parses the arguments of `--xlator-option`. */
export function parseXlatorOptions(words: readonly string[]): Map<string, string> {
  return new Map(
    words.map(word => {
      const [, key, value] = /^(?:management|\*)\.([^=]+)=(.*)$/.exec(word) ?? []
      if (key !== undefined && value !== undefined) return [key, value]
      throw new Error(`--xlator-option: '${word}' is not management.KEY=VALUE`)
    }),
  )
}

/**
 * Returns the settings that the options make, and the keys that are unknown. Throws for an option
 * that restricts access in a way that Ashlar cannot: starting without it would open the server.
 */
export function settingsFromOptions(options: ReadonlyMap<string, string>): {
  input: SettingsInput
  unknown: string[]
} {
  let input: SettingsInput = {}
  const unknown: string[] = []
  const refusals: string[] = []
  for (const [key, value] of options) {
    const reader = Object.hasOwn(READERS, key) ? READERS[key] : undefined
    if (reader !== undefined) input = { ...input, ...reader(value, key) }
    else if (restrictsAccess(key, value)) {
      refusals.push(
        `option ${key} ${value} restricts access to glusterd, and Ashlar cannot enforce it. ` +
          'Restrict the management port with a firewall, then remove the option',
      )
    } else if (!WITHOUT_EFFECT.test(key)) unknown.push(key)
  }
  if (refusals.length > 0) throw new Error(refusals.join('\n'))
  return { input, unknown }
}

/**
 * The TLS settings of the management port, if GlusterFS's marker file exists. Throws if the TLS
 * files are unusable, or if the marker is where bricks and mounts would not find it.
 */
export function managementTls(workDirectory: string, network: Network): TlsSettings | undefined {
  const tls = network.secureAccess?.()
  const file = join(workDirectory, 'secure-access')
  if (tls === undefined && existsSync(file)) {
    throw new Error(
      `${file} requires TLS, but bricks and mounts do not read that directory. ` +
        `Move the file to ${DEFAULT_WORK_DIRECTORY}`,
    )
  }
  try {
    if (tls !== undefined) checkServerTls(tls)
  } catch (cause) {
    throw new Error(`secure-access requires TLS, but ${(cause as Error).message}`, { cause })
  }
  return tls
}

function restrictsAccess(key: string, value: string): boolean {
  if (/^rpc-auth[.-]allow-insecure$/.test(key)) return parseBoolean(value) !== true
  if (key === 'transport.socket.ssl-enabled') return parseBoolean(value) !== false
  return /^(rpc-)?auth\./.test(key)
}
