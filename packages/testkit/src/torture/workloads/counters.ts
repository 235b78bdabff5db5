/** Workloads in which all clients increment one counter under locks: in a file, and in SQLite. */

import { BrokenPromise } from '../broken-promise.ts'
import { type Client, MOUNT } from '../client.ts'
import type { Write } from '../history.ts'
import type { Actor, RoundContext, Workload } from './workload.ts'

const REGISTER = 'register/counter'
const DATABASE = 'sqlite/database'

const SCHEMA = `begin; create table total (n); insert into total values (0);
  create table log (filler); create index by_filler on log (filler); commit;`
const TRANSACTION = `begin immediate; update total set n = n + 1;
  insert into log values (randomblob(300)); select n from total; commit;`
/** Prints only the counter if the database is intact. */
const AUDIT = `select * from pragma_integrity_check where integrity_check != 'ok';
  select iif(n = (select count(*) from log), n, 'half a transaction') from total;`

/** Checks linearizability: each result is unique, and above all results from before its call. */
function incrementers(
  { history, clients, facts }: RoundContext,
  key: string,
  increment: (client: Client) => Promise<string>,
): Actor[] {
  const unclaimed = new Map<number, Write>()
  let begun = Number(facts[key])
  let highest = begun
  return clients.map(client => ({
    client,
    async step() {
      const before = highest
      unclaimed.set(++begun, history.begin(key, { value: String(begun), isSynced: true }))
      const result = Number(await increment(client))
      const write = unclaimed.get(result)
      if (write === undefined || result <= before)
        throw new BrokenPromise('a lock holder reads the last write', [
          `${key}: ${client.host.name} counted to ${result} after ${highest}`,
        ])
      unclaimed.delete(result)
      write.acknowledgedMs = performance.now()
      highest = Math.max(highest, result)
    },
  }))
}

export const register: Workload = {
  async prepare(client) {
    await client.call('truncate', `${MOUNT}/${REGISTER}`, 0)
    await client.call('increment', `${MOUNT}/${REGISTER}`)
    return { [REGISTER]: '1' }
  },
  actors: async context =>
    incrementers(context, REGISTER, client => client.call('increment', `${MOUNT}/${REGISTER}`)),
  observe: async (client, root) => ({
    [REGISTER]: (await client.call('readText', `${root}/${REGISTER}`)).trim(),
  }),
}

export const sqlite: Workload = {
  async prepare(client) {
    await client.call('sql', `${MOUNT}/${DATABASE}`, SCHEMA)
    return { [DATABASE]: '0' }
  },
  actors: async context =>
    incrementers(context, DATABASE, client =>
      client.call('sql', `${MOUNT}/${DATABASE}`, TRANSACTION),
    ),
  observe: async (client, root) => ({
    [DATABASE]: await client.call('sqlOnCopy', `${root}/sqlite`, 'database', AUDIT),
  }),
}
