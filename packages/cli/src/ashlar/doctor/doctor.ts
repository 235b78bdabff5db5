/** `ashlar doctor`: checks this machine and its pool, and prints a fix for each finding. */

import { readFileSync } from 'node:fs'
import { release } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import type { HealthProblem, ServerView, VolumeView } from '@ashlar/contract'
import type { Settings } from '@ashlar/glusterd'
import { type ApiClient, apiClient } from '../../api-client.ts'
import { configure } from '../../glusterd-flags.ts'
import type { Terminal } from '../../terminal.ts'
import { checkAccess } from './access.ts'
import { checkBrick, checkBrickDirectory } from './bricks.ts'
import { failure, type Finding, ok, warning } from './finding.ts'
import {
  checkEtcd,
  checkFuse,
  checkFuseTimeouts,
  checkKernel,
  checkMountHelper,
  checkOpenFiles,
} from './machine.ts'
import { checkMounts } from './mounts.ts'
import { checkClock, checkFreePorts, checkServerPorts } from './network.ts'
import { checkSelinux } from './selinux.ts'
import { checkLibgfapi, checkTakeover, runsGlusterfs } from './takeover.ts'
import { checkZfs } from './zfs.ts'

const API_MS_MAX = 20_000

export const DOCTOR_USAGE = `Usage: ashlar doctor [--json] [--port N] [DIRECTORY ...]
Checks this machine, its bricks and its pool, and whether each DIRECTORY could hold a brick.
Finds glusterd through glusterd.vol and the ASHLAR_* variables. Exits with 1 if a check fails.`

/** Resolves with the exit status: 0 without failures, 1 with failures, 2 for bad arguments. */
export async function runDoctor(args: readonly string[], terminal: Terminal): Promise<number> {
  const options = { json: { type: 'boolean' }, port: { type: 'string' } } as const
  let parsed
  let settings: Settings
  const unusable: Finding[] = []
  try {
    parsed = parseArgs({ args: [...args], options, allowPositionals: true })
    const { port } = parsed.values
    const flags = port === undefined ? {} : { port }
    try {
      settings = configure(flags, process.env).settings
    } catch (error) {
      // The other checks must still name every option that blocks a takeover.
      settings = configure(flags, process.env, new Map()).settings
      unusable.push(failure('glusterd.vol', (error as Error).message, 'Correct that file'))
    }
  } catch (error) {
    terminal.err(`ashlar doctor: ${(error as Error).message}\n${DOCTOR_USAGE}`)
    return 2
  }
  const findings = [
    ...unusable,
    checkKernel(release()),
    checkFuse(),
    ...checkFuseTimeouts(),
    checkMountHelper(),
    ...(await checkMounts()),
    checkOpenFiles(glusterdPid(settings)),
    ...checkLibgfapi(),
    ...parsed.positionals.map(checkBrickDirectory),
    ...checkZfs(parsed.positionals),
    ...(await checkServer(settings)),
  ]
  terminal.out(parsed.values.json ? JSON.stringify({ findings }, null, 2) : report(findings))
  return findings.some(({ level }) => level === 'failure') ? 1 : 0
}

async function checkServer(settings: Settings): Promise<Finding[]> {
  const api = apiClient(settings.apiSocket, API_MS_MAX)
  let server: ServerView
  try {
    server = await api.call('getServer')
  } catch (error) {
    const { message } = error as Error
    const unchecked = `Bricks, peers and clocks were not checked: ${message}`
    const etcd = await checkEtcd(settings.etcdProgram, false)
    if (!/\b(ENOENT|ECONNREFUSED)\b/.test(message)) {
      const fix = `Run as the user that runs glusterd, and read ${settings.logDirectory}/glusterd.log`
      return [etcd, failure('glusterd', unchecked, fix)]
    }
    const fix = "On a server, run 'systemctl start glusterd' or 'glusterd'. A client needs none."
    const takeover = checkTakeover(settings.workDirectory, false)
    const isGlusterfs = runsGlusterfs(glusterdPid(settings))
    const glusterd = isGlusterfs
      ? warning(
          'glusterd',
          "GlusterFS's glusterd is running, so bricks, peers and clocks were not checked",
          'Run the doctor again after the takeover.',
        )
      : warning('glusterd', unchecked, fix)
    return [etcd, await checkFreePorts(settings, isGlusterfs), ...takeover, glusterd]
  }
  const running = ok('glusterd', `version ${server.version}, on ${settings.apiSocket}`)
  const log = `Read ${server.logDirectory}/glusterd.log`
  const unavailable = (error: Error): Finding[] => [failure('glusterd', error.message, log)]
  return [
    running,
    ...checkTakeover(settings.workDirectory, true),
    ...(await checkVolumes(api, server).catch(unavailable)),
    ...(await checkPool(api, server, settings).catch(unavailable)),
  ]
}

async function checkVolumes(api: ApiClient, server: ServerView): Promise<Finding[]> {
  const volumes = await api.call('listVolumes')
  const shares = await Promise.all(
    volumes.map(async ({ name }) => (await api.call('listShares', { name, query: {} })).shares),
  )
  const localPaths = ({ bricks }: VolumeView): string[] =>
    bricks.filter(({ peer }) => peer === server.uuid).map(({ path }) => path)
  return [
    ...volumes.flatMap((volume, at) => [
      ...localPaths(volume).map(path => checkBrick(volume, path)),
      checkAccess(volume, shares[at]),
    ]),
    ...checkZfs(volumes.flatMap(localPaths)),
    ...checkSelinux(new Set(shares.flat().map(({ protocol }) => protocol))),
  ]
}

async function checkPool(api: ApiClient, self: ServerView, settings: Settings): Promise<Finding[]> {
  const pool = await api.call('getPoolStatus')
  // The running glusterd has bound its own ports. Whether they are reachable shows on the peers.
  const peers = pool.servers.filter(({ uuid }) => uuid !== self.uuid)
  const { health } = await api.call('getInventoryPool')
  const outdated = health.problems.filter(({ code }) => code === 'PROCESS_OUTDATED')
  const unsupported = health.problems.filter(({ code }) => code === 'VOLUME_UNSUPPORTED')
  const quorum = pool.quorum
    ? ok('pool', `${pool.servers.length} server(s), with quorum`)
    : cannotCommit(health.problems)
  return [
    ...(pool.store === 'external-etcd'
      ? []
      : [await checkEtcd(settings.etcdProgram, pool.store === 'managed-etcd')]),
    quorum,
    ...unsupported.map(({ reason, remedy }) => failure('takeover', reason, `Run '${remedy}'.`)),
    ...outdated.map(({ reason, remedy }) => warning('processes', reason, `Run '${remedy}'.`)),
    ...pool.problems.map(problem => warning('pool', problem, "See 'gluster pool status'.")),
    ...(await Promise.all([
      ...peers.map(server => checkServerPorts(settings, pool, server)),
      ...peers.map(({ hostname }) => checkClock(settings, hostname)),
    ])),
  ]
}

/** A full etcd or a fork needs another remedy than lost quorum. */
function cannotCommit(problems: readonly HealthProblem[]): Finding {
  const cause = problems.find(({ code }) => code === 'POOL_STORE_FULL' || code === 'POOL_FORKED')
  if (cause !== undefined) return failure('pool', cause.reason, `Run '${cause.remedy}'.`)
  return failure(
    'pool',
    'The pool has no quorum, so volumes cannot be changed.',
    "Start the servers that are down. If they are lost for good, run 'gluster pool recover'.",
  )
}

/** The pid in glusterd's default pid file, if that process is a glusterd. */
function glusterdPid({ runDirectory }: Settings): number | undefined {
  try {
    const pid = Number.parseInt(readFileSync(join(runDirectory, '../glusterd.pid'), 'utf8'), 10)
    return readFileSync(`/proc/${pid}/comm`, 'utf8') === 'glusterd\n' ? pid : undefined
  } catch {
    return undefined
  }
}

function report(findings: readonly Finding[]): string {
  const count = (wanted: string): number => findings.filter(({ level }) => level === wanted).length
  return [
    ...findings.flatMap(({ level, check, message, fix }) => [
      `${level.padEnd(8)} ${check.padEnd(13)} ${message}`,
      ...(fix === undefined ? [] : [`${''.padEnd(22)} Fix: ${fix}`]),
    ]),
    '',
    `Failures: ${count('failure')}. Warnings: ${count('warning')}.`,
  ].join('\n')
}
