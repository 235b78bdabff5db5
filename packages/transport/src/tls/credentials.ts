/** Credentials: one PEM file with a key, its certificate and the pool's authority. */

import type { TlsSettings } from '@ashlar/core'
import { TlsContext } from './context.ts'
import { TlsError } from './files.ts'

export function credentialsTls(file: string): TlsSettings {
  return {
    certificateFile: file,
    keyFile: file,
    authoritiesFile: file,
    // While the pool's authority is being replaced, the old one certifies the new one.
    depth: 1,
    poolAuthority: true,
  }
}

/** The name of the file's owner. Throws TlsError if the file is unusable or has expired. */
export function checkCredentials(file: string): string {
  const context = TlsContext.of(credentialsTls(file), 'connect')
  context.requireSelfTrust()
  return context.holder.name
}

/** Checks the file, and returns a function for the holder of its latest usable content. */
export function followCredentials(file: string): () => TlsContext['holder'] {
  checkCredentials(file)
  let context = TlsContext.of(credentialsTls(file), 'connect')
  return () => {
    try {
      context = TlsContext.of(credentialsTls(file), 'connect')
    } catch (error) {
      // The next TLS connection reports it.
      if (!(error instanceof TlsError)) throw error
    }
    return context.holder
  }
}
