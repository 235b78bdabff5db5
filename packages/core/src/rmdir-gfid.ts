/**
 * Rmdir xdata: fail with ESTALE unless the entry has this gfid, which the caller has locked.
 * GlusterFS bricks ignore the key.
 */
export const RMDIR_GFID = 'ashlar.rmdir-gfid'
