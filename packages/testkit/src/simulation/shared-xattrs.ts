/** The xattrs that must be equal on all replicas: all but the brick-specific ones. */

const OWN_PREFIXES = ['trusted.afr.', 'trusted.gfid', 'trusted.glusterfs.mdata']

export function isShared(name: string): boolean {
  return !OWN_PREFIXES.some(prefix => name.startsWith(prefix))
}
