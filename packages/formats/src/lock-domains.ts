/**
 * The domains of internal locks that more than one translator must recognize. Replicate, disperse and
 * shard lock in the domain of their translator's name, which volgen chooses as GlusterFS does.
 */

export function isDistributeDomain(domain: string): boolean {
  return domain.startsWith('dht.')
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

/**
 * The domain in which clients change an xattr that describes a file's data, by the name of distribute.
 * It is no option, because the volfiles of GlusterFS and of release 0.2.0 would lack that.
 */
export function sizeDomainOf(distribute: string): string {
  return distribute.replace(/-dht$/, '-shard')
}
