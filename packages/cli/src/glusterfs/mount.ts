/** Runs a process of a mount: the worker that serves it, or its holder. */

import { type Env, parseBoolean } from '@ashlar/core'
import {
  Holder,
  launcher,
  MountProcess,
  type MountProcessOptions,
  mountOrigin,
  removePidFile,
  socketDirectory,
  type Succession,
  Takeover,
  writePidFile,
  writeStatedump,
} from '@ashlar/host'
import type { GlusterfsArguments } from './arguments.ts'
import {
  detach,
  failed,
  onSignals,
  SHUTDOWN_MS_MAX,
  STATEDUMP_DIRECTORY,
  warn,
} from './lifecycle.ts'

const FORWARDED_SIGNALS = ['SIGTERM', 'SIGINT', 'SIGHUP', 'SIGUSR1'] as const

/** Resolves with the exit status. */
export async function runMount(
  env: Env,
  args: GlusterfsArguments,
  script: string,
  words: readonly string[],
): Promise<number> {
  const succession: Succession = {
    program: [process.execPath, script],
    launch: launcher(words),
    socketDirectory: socketDirectory(),
    recover: args.recover,
  }
  const holds = args.recover && mountOrigin() === undefined
  const status = await (holds ? runHolder : runWorker)(env, args, succession)
  removePidFile(args.pidFile)
  return status
}

async function runHolder(
  env: Env,
  args: GlusterfsArguments,
  succession: Succession,
): Promise<number> {
  const holder = new Holder(env, succession, args.restartsMax)
  for (const signal of FORWARDED_SIGNALS) process.on(signal, () => holder.signal(signal))
  const first = await holder
    .mount(args.mountpoint as string)
    .catch((error: unknown) => void failed(env.log, 'mounting failed', error))
  if (first === undefined) return 1
  writePidFile(args.pidFile)
  const running = holder.run(first)
  detach(args)
  return running
}

async function runWorker(
  env: Env,
  args: GlusterfsArguments,
  succession: Succession,
): Promise<number> {
  const origin = mountOrigin()
  let mount: MountProcess
  try {
    const takeover =
      origin?.socket === undefined ? undefined : await Takeover.begin(env, origin.socket)
    mount = new MountProcess({ ...mountOptions(args), env, succession, takeover })
    await mount.start()
  } catch (error) {
    return failed(env.log, 'mounting failed', error)
  }
  if (args.credentials !== undefined && sendsCleartext(mount))
    warn(
      env.log,
      `${args.volfileId ?? args.volfile} is not a secure volume: data is sent in cleartext. The option require-tls refuses that`,
    )
  if (origin === undefined) writePidFile(args.pidFile)
  else if (!args.recover && !args.noDaemon) takePidFile(env, args)
  // A supervisor would take the exit of a foreground process for the end of the mount.
  const holder = origin === undefined && args.noDaemon ? new Holder(env, succession, 0) : undefined
  for (const signal of FORWARDED_SIGNALS) process.on(signal, () => holder?.signal(signal))
  // A busy mount outlives a lazy unmount, so a signal must end this process explicitly.
  const stopped = new Promise<void>(resolve =>
    onSignals(
      env,
      () => mount.stop().finally(resolve),
      () =>
        writeStatedump(env, mount.graph, { directory: STATEDUMP_DIRECTORY, name: 'glusterdump' }),
    ),
  )
  detach(args)
  await Promise.race([mount.ended, stopped])
  const { handedOver } = mount
  if (handedOver !== undefined && holder !== undefined) {
    process.removeAllListeners('SIGUSR1').on('SIGUSR1', () => holder.signal('SIGUSR1'))
    void mount.finish()
    return holder.run(handedOver)
  }
  env.clock.after(SHUTDOWN_MS_MAX, () => {
    env.log.warning('unmounted, though bricks have not taken everything')
    process.exit(1)
  })
  await mount.finish()
  if (handedOver === undefined) env.log.info('unmounted')
  return 0
}

/** The predecessor has stopped serving, so a full /run must not end this process. */
function takePidFile({ log }: Env, { pidFile }: GlusterfsArguments): void {
  try {
    writePidFile(pidFile)
  } catch (error) {
    log.error('the pid file cannot be written', { reason: (error as Error).message })
  }
}

function sendsCleartext({ graph }: MountProcess): boolean {
  return (graph?.volfile.nodes ?? []).some(
    ({ type, options }) =>
      type === 'protocol/client' &&
      parseBoolean(options.get('transport.socket.ssl-enabled') ?? '') !== true,
  )
}

function mountOptions(args: GlusterfsArguments): Omit<MountProcessOptions, 'env' | 'succession'> {
  return {
    volfileServers: args.servers,
    volfileId: args.volfileId ?? args.volfile ?? '',
    attempts: args.fetchAttempts,
    volfile: args.volfile,
    mountpoint: args.mountpoint as string,
    source: sourceOf(args),
    readOnly: args.readOnly,
    mountFlags: args.kernel.flags,
    mountData: args.kernel.data,
    workDirectory: process.env['ASHLAR_WORKDIR'],
    subdirectory: args.subdirectory,
    bridge: args.bridge,
    xlatorOptions: args.xlatorOptions,
    ...(args.processName === undefined ? {} : { processName: args.processName }),
  }
}

/** The source that df shows. */
function sourceOf({
  displayName,
  servers,
  volfile,
  volfileId,
  subdirectory,
}: GlusterfsArguments): string {
  const [server] = servers
  const host = server === undefined || 'path' in server ? 'localhost' : server.host
  const below = subdirectory?.replace(/^\/*/, '/') ?? ''
  return displayName ?? (volfileId === undefined ? `${volfile}` : `${host}:/${volfileId}${below}`)
}
