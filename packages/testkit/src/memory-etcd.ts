/** MemoryEtcd: the key-value calls of etcd's JSON gateway, with faults that a test switches on. */

interface Range {
  readonly key: string
  readonly range_end?: string
}

interface Request {
  readonly request_put?: { readonly key: string; readonly value: string }
  readonly request_range?: Range
  readonly request_delete_range?: Range
}

interface Transaction {
  readonly compare?: readonly { readonly key: string; readonly value: string }[]
  readonly success: readonly Request[]
  readonly failure?: readonly Request[]
}

export class MemoryEtcd {
  hasQuorum = true
  /** This many of the next transactions are applied, and then fail as if their reply were lost. */
  repliesToLose = 0
  /** Values in base64, by decoded key. */
  #values = new Map<string, string>()

  /** Returns the function that restores the present contents. */
  backup(): () => void {
    const saved = new Map(this.#values)
    return () => void (this.#values = saved)
  }

  /** Throws an Error where etcd would not reply. */
  call(path: string, body: unknown): unknown {
    if (!this.hasQuorum) throw new Error('etcdserver: no leader')
    if (path === 'kv/range') return this.#run({ request_range: body as Range }).response_range
    if (path === 'kv/deleterange') return this.#run({ request_delete_range: body as Range })
    const { compare = [], success, failure = [] } = body as Transaction
    const succeeded = compare.every(({ key, value }) => this.#values.get(atob(key)) === value)
    const responses = (succeeded ? success : failure).map(request => this.#run(request))
    if (this.repliesToLose === 0) return { succeeded, responses }
    this.repliesToLose -= 1
    throw new Error('etcdserver: request timed out')
  }

  #run({ request_put: put, request_range: read, request_delete_range: remove }: Request): {
    response_range?: unknown
  } {
    if (put !== undefined) this.#values.set(atob(put.key), put.value)
    if (remove !== undefined) for (const key of this.#keysIn(remove)) this.#values.delete(key)
    if (read === undefined) return {}
    const pairOf = (key: string): object => ({ key: btoa(key), value: this.#values.get(key) })
    return { response_range: { kvs: this.#keysIn(read).map(pairOf) } }
  }

  #keysIn({ key, range_end: end }: Range): string[] {
    const first = atob(key)
    return [...this.#values.keys()].filter(each =>
      end === undefined ? each === first : each >= first && each < atob(end),
    )
  }
}
