/**
 * The access rules of the tests' volumes. Most tests mount from other hosts or without root, and
 * access is not their point, so every glusterd that a test starts creates open volumes.
 * `ASHLAR_NEW_VOLUME_ALLOW= npx vitest run FILE` runs any file with the product's default instead.
 */

export const NEW_VOLUME_ALLOW = 'ASHLAR_NEW_VOLUME_ALLOW'

process.env[NEW_VOLUME_ALLOW] ??= '*'

/** For `beforeAll`: the file's servers create volumes as those of users do. Returns the teardown. */
export function defaultAccess(): () => void {
  const before = process.env[NEW_VOLUME_ALLOW]
  delete process.env[NEW_VOLUME_ALLOW]
  return () => {
    process.env[NEW_VOLUME_ALLOW] = before
  }
}
