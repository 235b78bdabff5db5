// Sets V8's flags for mounts and bricks.
//
// `--v8-pool-size=1` cannot be set at run time and is in the shebang line of each program. With the default of four
// compiler threads in each daemon, compilation starves request handling after all daemons of a server have started.
import { setFlagsFromString } from 'node:v8'

/** Call it after the program is loaded: with changed flags V8 rejects the code caches, Node's own included. */
export function tuneEngine() {
  // A daemon runs many functions a few thousand times each. Without baseline compilation most of them are
  // interpreted for that long, which costs a fifth more processor time.
  setFlagsFromString('--always-sparkplug')
  setFlagsFromString('--no-lazy-feedback-allocation')
  // Maglev compiles quickly, so TurboFan can wait for the functions that repay its cost.
  setFlagsFromString('--invocation-count-for-turbofan=30000')
  // Optimize earlier: about 8% less processor time for the first hundreds of files.
  setFlagsFromString('--invocation-count-for-maglev=150')
  setFlagsFromString('--max-inlined-bytecode-size-cumulative=400')
  // File buffers count as heap growth, and by default V8 lets a small heap grow by only 8 MB. Reading files then
  // causes three full garbage collections a second.
  setFlagsFromString('--heap-growing-percent=200')
}
