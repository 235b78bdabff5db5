/**
 * `volume status` in XML, with GlusterFS's quirks (`inodeSize` holds the file system's name).
 */

import {
  type BrickFilesystem,
  type BrickStatusView,
  DAEMONS,
  type DaemonStatusView,
  type VolumeProcesses,
} from '@ashlar/contract'
import { tasksElement } from '../jobs/xml.ts'
import { element, type XmlElement } from '../xml.ts'
import { isProcessType } from './process-text.ts'
import { processStateElement } from './process-xml.ts'
import type { StatusWords } from './status-words.ts'

/** GlusterFS omits the nodes of a server that is down, so parsers expect every child in every node. */
const NO_FILESYSTEM: BrickFilesystem = {
  ...{ type: 'N/A', device: 'N/A', mountOptions: 'N/A', inodeSize: 'N/A' },
  ...{ blockSize: 0, bytesTotal: 0, bytesFree: 0, inodesTotal: 0, inodesFree: 0 },
}

/** The element of one volume. */
export function statusElement(answer: VolumeProcesses, words: StatusWords): XmlElement {
  const name = element('volName', answer.volume)
  if (words.type === 'tasks') return element('volume', [name, tasksElement(answer.job)])
  // Daemons have no file system or clients. They appear in the plain status, or when named.
  const daemons = words.type === 'plain' || words.daemon !== undefined ? answer.daemons : []
  const plain = words.type === 'plain' && words.brick === undefined && words.daemon === undefined
  return element('volume', [
    name,
    element('nodeCount', answer.bricks.length + daemons.length),
    ...answer.bricks.map(brick => nodeElement(brick, words)),
    ...daemons.map(daemon => daemonElement(daemon, words)),
    plain ? tasksElement(answer.job) : undefined,
  ])
}

function nodeElement(brick: BrickStatusView, words: StatusWords): XmlElement {
  const port = brick.port === null ? 'N/A' : String(brick.port)
  return element('node', [
    element('hostname', brick.host),
    element('path', brick.path),
    element('peerid', brick.peer),
    element('status', brick.online ? 1 : 0),
    element('port', port),
    element('ports', [element('tcp', port), element('rdma', 'N/A')]),
    element('pid', brick.pid ?? -1),
    ...(words.type === 'detail' ? filesystemElements(brick) : []),
    words.type === 'clients' ? clientsElement(brick) : undefined,
    isProcessType(words.type) ? processStateElement(brick, words.type) : undefined,
  ])
}

function daemonElement(daemon: DaemonStatusView, { type }: StatusWords): XmlElement {
  const { host, peer, online, pid, port } = daemon
  const tellsItself = isProcessType(type)
  return element('node', [
    element('hostname', DAEMONS[daemon.kind].title),
    element('path', tellsItself ? peer : host),
    element('peerid', peer),
    element('status', online ? 1 : 0),
    element('port', port ?? 'N/A'),
    element('ports', [element('tcp', port ?? 'N/A'), element('rdma', 'N/A')]),
    element('pid', pid ?? -1),
    tellsItself ? processStateElement(daemon, type) : undefined,
  ])
}

function filesystemElements({ filesystem = NO_FILESYSTEM }: BrickStatusView): XmlElement[] {
  return [
    element('sizeTotal', filesystem.bytesTotal),
    element('sizeFree', filesystem.bytesFree),
    element('device', filesystem.device),
    element('blockSize', filesystem.blockSize),
    element('mntOptions', filesystem.mountOptions),
    element('fsName', filesystem.type),
    element('inodeSize', filesystem.type),
    element('inodesTotal', filesystem.inodesTotal),
    element('inodesFree', filesystem.inodesFree),
  ]
}

function clientsElement({ clients = [] }: BrickStatusView): XmlElement {
  return element('clientsStatus', [
    element('clientCount', clients.length),
    ...clients.map(client =>
      element('client', [
        element('hostname', client.hostname),
        element('bytesRead', client.bytesRead),
        element('bytesWrite', client.bytesWritten),
        element('opVersion', client.opVersion),
        ...(client.certificateName === undefined
          ? []
          : [element('encrypted', 1), element('certificateName', client.certificateName)]),
      ]),
    ),
  ])
}
