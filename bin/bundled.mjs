// Runs a bundle of scripts/bundle.mjs. It is a script, so that the build can save and ship its code cache.
import { readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { fileURLToPath } from 'node:url'
import { Script } from 'node:vm'

/** A bundle ends with the id of its build, which has this many characters. */
export const BUILD_ID_LENGTH = 16

/** A cache is optional: another version of Node finds none, and compiles the source. */
function readCache(path) {
  try {
    return readFileSync(path)
  } catch {
    return undefined
  }
}

/** Returns the bundle's exports, whether V8 took its code from the cache, and a function that saves the cache. */
export async function runBundle(url) {
  const filename = fileURLToPath(url)
  const source = readFileSync(filename, 'latin1')
  // V8 compares only the length of the source. During an upgrade it could run the code of the other build.
  const cache = `${filename}.${source.slice(-BUILD_ID_LENGTH)}-${process.version}-${process.arch}.cache`
  const script = new Script(source, { filename, cachedData: readCache(cache) })
  const bundle = { url: url.href, exports: undefined }
  await script.runInThisContext()(bundle, createRequire(url))
  return {
    exports: bundle.exports,
    cached: script.cachedDataRejected === false,
    saveCache: () => writeFileSync(cache, script.createCachedData()),
  }
}
