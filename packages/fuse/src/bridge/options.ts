/** Mount options and their defaults. They correspond to the `-o` options of mount.glusterfs. */

export interface BridgeOptions {
  /** Seconds for which the kernel caches attributes. */
  readonly attributeTimeout?: number
  /** Seconds for which the kernel caches a dentry. */
  readonly entryTimeout?: number
  /** Seconds for which the kernel caches a negative dentry; 0 disables that. */
  readonly negativeTimeout?: number
  /** `on` bypasses the kernel's page cache for every file; `off` and `auto` use it. */
  readonly directIoMode?: 'on' | 'off' | 'auto'
  /** Pages of a file stay in the kernel's cache from one open to the next. */
  readonly fopenKeepCache?: 'on' | 'off' | 'auto'
  /** The kernel drops pages when it sees a new mtime or size. */
  readonly autoInvalidation?: boolean
  /** The kernel collects writes. Other clients see them late. */
  readonly kernelWritebackCache?: boolean
  /** Use READDIRPLUS. */
  readonly useReaddirp?: boolean
  /** POSIX access control lists, which the kernel then checks. */
  readonly acl?: boolean
  /** `/.gfid/GFID` names the file or directory with that gfid. */
  readonly auxGfidMount?: boolean
  /** File handles outlast the kernel's cache and the mount, for an NFS server. */
  readonly export?: boolean
  readonly selinux?: boolean
  /** Seconds for which the groups of a process are remembered; 0: never. */
  readonly gidTimeout?: number
  /** Maximum number of background requests that the kernel has in flight. */
  readonly backgroundQueueLength?: number
  readonly congestionThreshold?: number
  /** Number of unreferenced inodes above which the bridge invalidates some; 0: no limit. */
  readonly lruLimit?: number
  /** Put in place of the caller's process id: an internal client (SpecialPid). */
  readonly clientPid?: number
  /** This uid acts as root. */
  readonly uidMapRoot?: number
  /** Inode numbers are folded to 32 bits. */
  readonly enableIno32?: boolean
  /** The kernel's read-ahead in KiB. Only root can set it. */
  readonly readAheadKib?: number
  /** Busy-poll briefly for the next request (linger.ts). Lowers latency and costs CPU time. */
  readonly linger?: boolean
  /** After a crash, have the kernel send the unfinished requests again if it can. Otherwise the ledger has them. */
  readonly resend?: boolean
}

export type FullBridgeOptions = Required<Omit<BridgeOptions, 'clientPid' | 'uidMapRoot'>> &
  Pick<BridgeOptions, 'clientPid' | 'uidMapRoot'>

const DEFAULTS: FullBridgeOptions = {
  attributeTimeout: 1,
  entryTimeout: 1,
  negativeTimeout: 0,
  directIoMode: 'auto',
  fopenKeepCache: 'auto',
  autoInvalidation: true,
  kernelWritebackCache: false,
  useReaddirp: true,
  acl: true,
  auxGfidMount: false,
  export: false,
  selinux: false,
  gidTimeout: 300,
  backgroundQueueLength: 64,
  congestionThreshold: 48,
  lruLimit: 65_536,
  enableIno32: false,
  // Four requests of the largest size: the brick works on the next ones while one is copied out.
  readAheadKib: 4096,
  linger: true,
  resend: false,
}

/** True if the options leave the kernel's caching to the bridge (kernel-cache.ts). */
export function allowsLongCaching(options: BridgeOptions): boolean {
  if (options.attributeTimeout !== undefined || options.entryTimeout !== undefined) return false
  // A directory has a second node below `/.gfid`, which notifications do not reach.
  if (options.auxGfidMount === true) return false
  // The kernel would ignore the sizes of the bricks, and an invalidation could wait for write-back.
  if (options.kernelWritebackCache === true) return false
  return options.autoInvalidation !== false && options.fopenKeepCache !== 'off'
}

/** Fills in the defaults; members that are undefined count as absent. */
export function completeOptions(options: BridgeOptions): FullBridgeOptions {
  const given = Object.entries(options).filter(([, value]) => value !== undefined)
  return { ...DEFAULTS, ...Object.fromEntries(given) }
}
