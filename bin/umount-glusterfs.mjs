// The program behind umount.fuse.glusterfs.
import { load } from './load.mjs'

const { runUmountHelper } = await load('glusterfs/umount-helper')
process.exit(await runUmountHelper(process.argv.slice(2)))
