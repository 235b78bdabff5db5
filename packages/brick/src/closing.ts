/** Lets a `using` declaration close a descriptor. */

import * as sys from '@ashlar/sys'

export function closing(fd: number): Disposable {
  return { [Symbol.dispose]: () => sys.close(fd) }
}
