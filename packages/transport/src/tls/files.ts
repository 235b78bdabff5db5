/** Where GlusterFS keeps its TLS files, and how they are read. */

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { decodeEditedText, type TlsPaths, type TlsSettings } from '@ashlar/core'

/** OpenSSL's directory on Debian and on Red Hat, then that of SUSE and of older GlusterFS. */
const DIRECTORIES = ['/usr/lib/ssl', '/etc/pki/tls', '/etc/ssl'] as const
const CERTIFICATE = 'glusterfs.pem'
const KEY = 'glusterfs.key'
const AUTHORITIES = 'glusterfs.ca'
const WORK_DIRECTORY = '/var/lib/glusterd'
/** The names that `openssl rehash` gives to revocation lists. */
const HASHED_LIST = /^[0-9a-f]{8}\.r\d+$/

/** TLS cannot be used with these files or settings. The message names the file and the cause. */
export class TlsError extends Error {}

export interface TlsFiles {
  readonly certificate: string
  readonly key: string
  readonly authorities: string
}

/** The default files all come from one directory: the first that has any of them. */
export function tlsFiles(settings: TlsSettings): TlsFiles {
  const directory =
    DIRECTORIES.find(each =>
      [CERTIFICATE, KEY, AUTHORITIES].some(name => existsSync(join(each, name))),
    ) ??
    DIRECTORIES.find(each => existsSync(each)) ??
    DIRECTORIES[0]
  return {
    certificate: settings.certificateFile ?? join(directory, CERTIFICATE),
    key: settings.keyFile ?? join(directory, KEY),
    authorities: settings.authoritiesFile ?? join(directory, AUTHORITIES),
  }
}

/** `settings` with those paths that `own` has. */
export function withPaths(settings: TlsSettings, own: TlsPaths): TlsSettings {
  return {
    ...settings,
    certificateFile: own.certificateFile ?? settings.certificateFile,
    keyFile: own.keyFile ?? settings.keyFile,
    authoritiesFile: own.authoritiesFile ?? settings.authoritiesFile,
  }
}

/** Default certificate files that exist, but are hidden by those of an earlier directory. */
export function shadowedCertificates(): string[] {
  const files = DIRECTORIES.map(each => join(each, CERTIFICATE)).filter(file => existsSync(file))
  return files.slice(1).filter(file => readText(file) !== readText(files[0] as string))
}

/** Throws TlsError. */
export function readText(file: string): string {
  try {
    return decodeEditedText(readFileSync(file))
  } catch (error) {
    throw unreadable(file, error)
  }
}

/** The PEM blocks whose label ends with `label`, whatever surrounds them. Throws TlsError for none. */
export function readBlocks(file: string, label: string): string[] {
  const block = new RegExp(`-----BEGIN ([A-Z ]*${label})-----[^]*?-----END \\1-----`, 'g')
  const blocks = readText(file).match(block)
  if (blocks === null) throw new TlsError(`${file} has no ${label} block in PEM format`)
  return blocks.map(text => `${unindentedPem(text)}\n`)
}

/** OpenSSL rejects a block that is indented, as after a paste into YAML. */
export function unindentedPem(text: string): string {
  return text
    .split('\n')
    .map(line => line.trim())
    .join('\n')
}

/** Throws TlsError if there is none, because revoked certificates would then be accepted. */
export function revocationFiles(directory: string): string[] {
  let names: string[]
  try {
    names = readdirSync(directory).filter(name => HASHED_LIST.test(name))
  } catch (error) {
    throw unreadable(directory, error)
  }
  if (names.length > 0) return names.map(name => join(directory, name))
  throw new TlsError(`${directory} has no hashed revocation list; run openssl rehash on it`)
}

/**
 * The settings of management connections, if they use TLS: by default, if `secure-access` exists.
 */
export function secureAccess(isOn?: boolean): TlsSettings | undefined {
  if (isOn === false) return undefined
  const file = [process.env['ASHLAR_WORKDIR'] ?? WORK_DIRECTORY, WORK_DIRECTORY]
    .map(directory => join(directory, 'secure-access'))
    .find(each => existsSync(each))
  if (file === undefined) return isOn === true ? { depth: 1 } : undefined
  let text = ''
  try {
    text = decodeEditedText(readFileSync(file))
  } catch {
    // The file's existence is the switch. Its content can only raise the depth.
  }
  const depth = /^\s*option\s+transport\.socket\.ssl-cert-depth\s+(\d+)/m.exec(text)?.[1]
  return { depth: Number(depth ?? 1) }
}

function unreadable(path: string, error: unknown): TlsError {
  return new TlsError(`${path} cannot be read (${(error as NodeJS.ErrnoException).code})`)
}
