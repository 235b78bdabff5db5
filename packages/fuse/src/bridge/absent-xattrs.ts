/**
 * AbsentXattrs: for how long a node is known to lack the xattrs that the kernel requests by itself. The
 * kernel requests the ACL for a permission check, and the file capability before a write or a chown.
 * `KernelCache` sets the times, which are monotonic.
 */

export class AbsentXattrs {
  learnedAt = 0
  capabilityUntil = 0
  /** For the access ACL and the default ACL. */
  aclsUntil = 0
  /** When this mount last began or finished setting one of the xattrs. */
  setAt = Number.NEGATIVE_INFINITY

  forget(): void {
    this.capabilityUntil = 0
    this.aclsUntil = 0
  }
}
