// Sets V8 up for mounts and bricks, before their code is loaded.
//
// One flag cannot be set from here, and stands in the first line of each program: `--v8-pool-size=1`. Four threads
// that compile, in each daemon of a server, take the cores from those that serve when all have just been started.
import { executionAsyncResource } from 'node:async_hooks'
import { setFlagsFromString } from 'node:v8'

// Each message takes two calls of nextTick, and a call five times as long once V8 has met its objects in
// several shapes: they settle here, before the flags have V8 look, and one is kept so that theirs stays.
export let tick
for (let i = 0; i < 3; i += 1)
  process.nextTick(() => {
    tick = executionAsyncResource()
  })

// Daemons do many different things a few thousand times each: without this most of their code runs
// interpreted for its first thousands of calls, and takes a fifth more processor time meanwhile.
setFlagsFromString('--always-sparkplug')
setFlagsFromString('--no-lazy-feedback-allocation')
// For the same reason: optimise sooner, and less of what is called from where (a quarter less
// processor time for the first thousands of files).
// The budget flag exists only up to V8 11 (Node 20); later versions print an error for it.
if (process.versions.node.startsWith('20.')) setFlagsFromString('--interrupt-budget=8000')
setFlagsFromString('--max-inlined-bytecode-size-cumulative=400')
// Buffers of file data count as growth of the heap, and by itself V8 leaves a small heap 8 MB to grow: it was
// collected whole three times a second while files were read.
setFlagsFromString('--heap-growing-percent=200')
