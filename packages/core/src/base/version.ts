/** The version that every Ashlar program prints. */

export const VERSION = '0.5.0'
