/**
 * Where volumes are. A store is a directory of a volume that holds claims. A claim's id is `STORE/NAME`:
 * an id can never change, so the servers are in the configuration. A static volume names its own.
 */

import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { posix } from 'node:path'
import { API_PORT } from '@ashlar/contract'
import { decodeEditedText } from '@ashlar/core'
import * as z from 'zod'
import { CsiError, invalid, quoted } from './grpc/status.ts'
import { ownKeys, parseMap } from './requests.ts'

const GLUSTERD_PORT = 24_007
/** Together they fit the 128 bytes of an id. */
const STORE_NAME = /^[a-z\d][a-z\d-]{0,39}$/
const CLAIM_NAME = /^\w[\w.-]{0,79}$/

const host = z
  .string()
  .refine(
    text => isIP(text) !== 0 || /^\w[\w.-]*$/.test(text),
    'must be host names or addresses, without ports',
  )
const port = z.coerce
  .number('must be a port')
  .refine(value => Number.isInteger(value) && value > 0 && value < 65_536, 'must be a port')
  .default(GLUSTERD_PORT)
const volume = z.string().regex(/^\w[\w.-]*$/, 'must be the name of a volume')
const path = z
  .string()
  .refine(
    text => !/\p{Cc}|(^|\/)\.\.(\/|$)/u.test(text),
    'must not contain ".." or a control character',
  )
  .transform(text => posix.resolve('/', text))

const storeSchema = z.strictObject({
  servers: z.array(host).min(1),
  port,
  apiPort: port.default(API_PORT),
  volume,
  directory: path.default('/kubernetes'),
  tokenFile: z.string(),
  /** Default: the authorities that Node trusts. */
  authorityFile: z.string().optional(),
  credentialsFile: z.string().optional(),
})
const configuration = z.strictObject({
  stores: z.record(z.string().regex(STORE_NAME), storeSchema),
})

const staticSource = z.strictObject({
  servers: z
    .string()
    .transform(text => text.split(',').map(each => each.trim()))
    .pipe(z.array(host)),
  port,
  volume,
  path: path.default('/'),
})

export type Store = z.output<typeof storeSchema> & { readonly name: string }
export type Source = z.output<typeof staticSource>

export interface Claim {
  readonly id: string
  readonly store: Store
  readonly name: string
  /** Carries the mark, out of the pods' reach. */
  readonly path: string
  /** Has the limit, and is what pods see. */
  readonly dataPath: string
}

export class Stores {
  readonly #file: string | undefined

  /** Throws if the file is unusable. It is read again for each call, because a ConfigMap can change. */
  constructor(file: string | undefined) {
    this.#file = file
    this.all()
  }

  all(): Store[] {
    if (this.#file === undefined) return []
    try {
      const { stores } = configuration.parse(JSON.parse(decodeEditedText(readFileSync(this.#file))))
      return Object.entries(stores).map(([name, store]) => ({ name, ...store }))
    } catch (error) {
      const reason = error instanceof z.ZodError ? z.prettifyError(error) : (error as Error).message
      throw new CsiError(
        'FAILED_PRECONDITION',
        `the configuration ${this.#file} is unusable: ${reason}`,
      )
    }
  }

  /** CSI allows any name. One that is no plain file name is replaced by its hash. */
  newClaim(storeName: string | undefined, name: string): Claim {
    const all = this.all()
    const [store, other] = all.filter(each => each.name === (storeName ?? each.name))
    if (store === undefined || other !== undefined)
      throw invalid(
        `the parameter store ${quoted(storeName ?? '')} is none of: ${all.map(each => each.name).join(', ')}`,
      )
    return claimIn(
      store,
      CLAIM_NAME.test(name) && !name.startsWith('_') ? name : `_${hashOf(name)}`,
    )
  }

  claim(id: string): Claim {
    if (!isClaimId(id))
      throw new CsiError('NOT_FOUND', `volume ${quoted(id)} is not a claim of this driver`)
    const [storeName = '', name = '', ...rest] = id.split('/')
    if (!STORE_NAME.test(storeName) || !CLAIM_NAME.test(name) || rest.length > 0)
      throw invalid(`the volume id ${quoted(id)} is not of the form STORE/NAME`)
    const store = this.all().find(each => each.name === storeName)
    if (store === undefined)
      throw new CsiError(
        'FAILED_PRECONDITION',
        `the store of volume ${quoted(id)} is not configured`,
      )
    return claimIn(store, name)
  }

  /** A static volume's id must not look like a claim's, which the controller would expand or delete. */
  source(id: string, attributes: Readonly<Record<string, string>>): Source {
    if (!isClaimId(id)) return parseStaticSource(attributes)
    if (Object.keys(ownKeys(attributes)).length > 0)
      throw invalid(
        `the volumeHandle ${quoted(id)} of a volume with attributes must not contain a slash`,
      )
    const { store, dataPath } = this.claim(id)
    return { servers: store.servers, port: store.port, volume: store.volume, path: dataPath }
  }
}

export function parseStaticSource(attributes: Readonly<Record<string, string>>): Source {
  return parseMap('volume attribute', staticSource, attributes)
}

export function isClaimId(id: string): boolean {
  return id.includes('/')
}

export function hashOf(text: string): string {
  return createHash('sha256').update(text).digest('hex')
}

function claimIn(store: Store, name: string): Claim {
  const directory = posix.join(store.directory, name)
  return {
    id: `${store.name}/${name}`,
    store,
    name,
    path: directory,
    dataPath: `${directory}/data`,
  }
}
