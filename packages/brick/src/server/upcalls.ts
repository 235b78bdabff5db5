/**
 * Upcalls: sends the events of a brick's translators to clients as calls of the Callback program
 * (`server_process_event_upcall`, xlators/protocol/server/src/server.c).
 */

import {
  Dict,
  EMPTY_IATT,
  encodeName,
  type Flock,
  type Gfid,
  type GraphEvent,
  gfidText,
  LockType,
  NAMES_LEASE,
  NULL_GFID,
  WATCH_KEY,
} from '@ashlar/core'
import { FILE_MOVED, isSetDomain } from '@ashlar/formats'
import { callbackProgram, UPCALL_CACHE_INVALIDATION } from '@ashlar/wire'
import type { Session } from './session.ts'

const C = callbackProgram.procedures

const WHOLE_FILE: Flock = {
  type: LockType.WRLCK,
  whence: 0,
  start: 0n,
  len: 0n,
  pid: 0,
  lkOwner: '',
}

/** Sends `event` to the client, if it has a callback. */
export function sendUpcall(session: Session, event: GraphEvent): void {
  const { connection } = session
  switch (event.kind) {
    case 'cache-invalidation': {
      const { change } = event
      connection.callback(C.CACHE_INVALIDATION, {
        gfid: gfidText(session.outwardGfid(change.gfid)),
        eventType: UPCALL_CACHE_INVALIDATION,
        flags: change.flags,
        expireTime: change.expireTime,
        stat: session.outward(change.stat),
        parentStat: session.outward(change.parentStat),
        oldParentStat: session.outward(change.oldParentStat ?? EMPTY_IATT),
        xdata: change.watched === undefined ? change.xdata : watchXdata(change.watched.name),
      })
      break
    }
    case 'names-recall':
      sendBare(session, event.gfid, new Dict().setString(NAMES_LEASE, event.lease))
      break
    case 'watches-lost':
      sendBare(session, NULL_GFID, watchXdata(''))
      break
    case 'inodelk-contention':
      shortenTimeout(session, event.domain)
      connection.callback(C.INODELK_CONTENTION, {
        gfid: session.outwardGfid(event.gfid),
        flock: event.flock ?? WHOLE_FILE,
        pid: event.flock?.pid ?? 0,
        domain: event.domain,
        xdata: new Dict(),
      })
      break
    case 'entrylk-contention':
      shortenTimeout(session, event.domain)
      connection.callback(C.ENTRYLK_CONTENTION, {
        gfid: session.outwardGfid(event.gfid),
        type: event.type ?? 1,
        pid: 0,
        name: event.name,
        domain: event.domain,
        xdata: new Dict(),
      })
      break
    case 'child-up':
      connection.callback(C.CHILD_UP, undefined)
      break
    case 'child-down':
      connection.callback(C.CHILD_DOWN, undefined)
      // The client sends no unlock to a brick that is down, so its locks would block others for ever.
      connection.close('the brick has failed its health check')
      break
    default:
  }
}

/** A disconnect would also release the applications' locks, so it is only for locks that no fence takes. */
function shortenTimeout({ connection, failoverMs }: Session, domain: string): void {
  if (domain === FILE_MOVED) return
  if (failoverMs === 0 || !isSetDomain(domain)) connection.awaited()
}

/** Sends a number that concerns the whole brick. Only clients with a token know this callback. */
export function announce(session: Session, key: string, value: number): void {
  if (session.token !== undefined) sendBare(session, NULL_GFID, new Dict().setUint(key, value))
}

/** Sends an extension as a cache invalidation without flags or attributes. */
function sendBare(session: Session, gfid: Gfid, xdata: Dict): void {
  session.connection.callback(C.CACHE_INVALIDATION, {
    gfid: gfidText(session.outwardGfid(gfid)),
    eventType: UPCALL_CACHE_INVALIDATION,
    flags: 0,
    expireTime: 0,
    stat: EMPTY_IATT,
    parentStat: EMPTY_IATT,
    oldParentStat: EMPTY_IATT,
    xdata,
  })
}

/** The slash keeps the value from being empty, which a dict does not preserve. */
function watchXdata(name: string): Dict {
  return new Dict().setBytes(WATCH_KEY, encodeName(`/${name}`))
}
