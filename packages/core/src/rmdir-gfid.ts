/**
 * xdata of an rmdir that is to remove the directory of this gfid, which its caller has locked, and no other that has
 * taken its name: there ESTALE. Bricks of GlusterFS do not know it.
 */
export const RMDIR_GFID = 'ashlar.rmdir-gfid'
