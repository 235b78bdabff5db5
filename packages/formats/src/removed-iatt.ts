/**
 * In the xdata of an unlink: return the attributes of the removed file (`DHT_IATT_IN_XDATA_KEY`). An
 * Ashlar brick does so only for a sticky file, which is all that distribute needs.
 */
export const RETURN_REMOVED_IATT = 'dht-get-iatt-in-xattr'
