/** Followed by a name, and read from a directory: the entry that equals the name but for letter case. */
export const REAL_FILENAME = 'glusterfs.get_real_filename:'
