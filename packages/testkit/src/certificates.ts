/** Certificates for tests of TLS, issued by `openssl` as an operator would. */

import { execFileSync } from 'node:child_process'
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

export interface IssueOptions {
  /** The name of an earlier certificate. Default: self-signed. */
  readonly issuer?: string
  /** Default: true if self-signed. */
  readonly authority?: boolean
  readonly extension?: string
  /** With 0, the certificate expires within a second. Recent versions of OpenSSL refuse a negative number. */
  readonly days?: number
}

/** A directory of `NAME.pem`, which ends with the issuers' certificates, and `NAME.key`. */
export class TestCertificates {
  readonly directory: string

  constructor(directory: string) {
    this.directory = directory
    mkdirSync(directory, { recursive: true })
  }

  pem(name: string): string {
    return join(this.directory, `${name}.pem`)
  }

  key(name: string): string {
    return join(this.directory, `${name}.key`)
  }

  issue(name: string, { issuer, authority, extension, days = 2 }: IssueOptions = {}): void {
    const request = `req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=${name}`
    this.#openssl(`${request} -keyout ${name}.key -out request`)
    const isAuthority = authority ?? issuer === undefined
    const extensions = `basicConstraints=CA:${isAuthority}\n${extension ?? ''}\n`
    writeFileSync(join(this.directory, 'extensions'), extensions)
    const signer =
      issuer === undefined ? `-key ${name}.key` : `-CA ${issuer}.pem -CAkey ${issuer}.key`
    this.#openssl(
      `x509 -req -in request -extfile extensions -days ${days} ${signer} -out ${name}.pem`,
    )
    if (issuer !== undefined) appendFileSync(this.pem(name), readFileSync(this.pem(issuer)))
  }

  /** Returns a directory with the issuer's hashed revocation list, which has `name`. */
  revoke(name: string, issuer: string): string {
    writeFileSync(join(this.directory, 'index'), '')
    writeFileSync(join(this.directory, 'config'), '[ca]\ndefault_ca=d\n[d]\ndatabase=index\n')
    const command = `ca -config config -md sha256 -cert ${issuer}.pem -keyfile ${issuer}.key`
    mkdirSync(join(this.directory, 'lists'), { recursive: true })
    this.#openssl(`${command} -revoke ${name}.pem`)
    this.#openssl(`${command} -gencrl -crldays 2 -out lists/list.pem`)
    this.#openssl('rehash lists')
    return join(this.directory, 'lists')
  }

  /** A script that installs the certificate as the default one of a test machine. */
  installScript(name: string, root: string): string {
    const files = { pem: this.pem(name), key: this.key(name), ca: this.pem(root) }
    const writes = Object.entries(files).map(
      ([suffix, file]) => `echo '${readFileSync(file, 'utf8')}' > /usr/lib/ssl/glusterfs.${suffix}`,
    )
    // The mount keeps the files away from the host, and hides any that the host has.
    const hide = 'mountpoint -q /usr/lib/ssl || mount -t tmpfs tmpfs /usr/lib/ssl'
    return [hide, ...writes].join('\n')
  }

  #openssl(words: string): void {
    execFileSync('openssl', words.split(' '), { cwd: this.directory, stdio: 'pipe' })
  }
}
