/**
 * The domains of internal locks that more than one translator must recognize. Replicate, disperse and
 * shard lock in the domain of their translator's name, which volgen chooses as GlusterFS does.
 */

export function isDistributeDomain(domain: string): boolean {
  return domain.startsWith('dht.')
}

/** The locks of distribute, stripe and shard. Their holder goes on to wait for the locks of a set. */
export function isAboveSets(domain: string): boolean {
  return isDistributeDomain(domain) || domain.startsWith('stripe.') || domain.endsWith('-shard')
}

export function isReplicateDomain(domain: string): boolean {
  return /replicate-\d+$/.test(domain)
}

export function isDisperseDomain(domain: string): boolean {
  return /-disperse-\d+$/.test(domain)
}

/** The locks of replicate, disperse and their heals. Only these protect nothing on other sets. */
export function isSetDomain(domain: string): boolean {
  return /(replicate|disperse)-\d+(:self-heal|:metadata)*$/.test(domain)
}

/** Caches the last result: nearly all locks of a brick have one domain. */
let lastSet = { domain: '', canonical: '' }

/**
 * The name under which a brick keeps the locks of `domain`. Sets are named by their position, which
 * changes when an earlier set is removed. A brick belongs to one set, so it takes all these names
 * for one domain: otherwise clients on the old and the new graph could both hold a file's lock.
 */
export function canonicalDomain(domain: string): string {
  if (domain === lastSet.domain) return lastSet.canonical
  if (!isSetDomain(domain)) return domain
  lastSet = { domain, canonical: domain.replace(/^.*(replicate|disperse)-\d+/, 'set-$1-0') }
  return lastSet.canonical
}

/**
 * The domain in which clients change an xattr that describes a file's data, by the name of distribute.
 * It is no option, because the volfiles of GlusterFS and of release 0.2.0 would lack that.
 */
export function sizeDomainOf(distribute: string): string {
  return distribute.replace(/-dht$/, '-shard')
}
