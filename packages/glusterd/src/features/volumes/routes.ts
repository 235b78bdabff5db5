/**
 * Volume routes: definition, life cycle and status.
 */

import {
  addBricksRequest,
  createVolumeRequest,
  forceRequest,
  removeBricksRequest,
  replaceBrickRequest,
  resetBrickRequest,
  moveBrickRequest,
  renameVolumeRequest,
  statusQuery,
  volumeProcesses,
  volumeView,
  volumeWithJob,
} from '@ashlar/contract'
import { z } from 'zod'
import type { Manager } from '../options/commands.ts'
import { moveBrick } from '../move/commands.ts'
import { renameVolume } from './rename.ts'
import { failures } from '../../daemon/api/failures.ts'
import { type Api, readOnly } from '../shared/route.ts'

const named = z.object({ name: z.string() })
const tags = ['volumes']

export function volumeRoutes(api: Api, manager: Manager): void {
  api.get(
    '/volumes',
    {
      config: readOnly,
      schema: {
        operationId: 'listVolumes',
        tags,
        summary: 'All volumes.',
        response: { 200: z.array(volumeView) },
      },
    },
    () => manager.volumes(),
  )
  api.post(
    '/volumes',
    {
      schema: {
        operationId: 'createVolume',
        tags,
        summary: 'Creates a volume.',
        body: createVolumeRequest,
        response: { 201: volumeView, ...failures },
      },
    },
    async (request, reply) => {
      const volume = await manager.create(request.body)
      return reply.code(201).send(volume)
    },
  )
  api.get(
    '/volumes/:name',
    {
      config: readOnly,
      schema: {
        operationId: 'getVolume',
        tags,
        summary: 'A volume’s definition.',
        params: named,
        response: { 200: volumeView, ...failures },
      },
    },
    request => manager.volume(request.params.name),
  )
  api.delete(
    '/volumes/:name',
    {
      schema: {
        operationId: 'deleteVolume',
        tags,
        summary: 'Deletes a stopped volume. Its bricks keep their files.',
        params: named,
        response: { 200: volumeView, ...failures },
      },
    },
    request => manager.delete(request.params.name),
  )
  api.post(
    '/volumes/:name/start',
    {
      schema: {
        operationId: 'startVolume',
        tags,
        summary: 'Starts a volume; with force also bricks that have died.',
        params: named,
        body: forceRequest,
        response: { 200: volumeView, ...failures },
      },
    },
    request => manager.start(request.params.name, request.body.force),
  )
  api.post(
    '/volumes/:name/stop',
    {
      schema: {
        operationId: 'stopVolume',
        tags,
        summary: 'Stops a volume.',
        params: named,
        body: forceRequest,
        response: { 200: volumeView, ...failures },
      },
    },
    request => manager.stop(request.params.name),
  )
  api.post(
    '/volumes/:name/rename',
    {
      schema: {
        operationId: 'renameVolume',
        tags,
        summary: 'Renames a stopped volume.',
        params: named,
        body: renameVolumeRequest,
        response: { 200: volumeView, ...failures },
      },
    },
    request => renameVolume(manager.context, request.params.name, request.body.name),
  )
  api.get(
    '/volumes/:name/status',
    {
      config: readOnly,
      schema: {
        operationId: 'getVolumeStatus',
        tags,
        summary: 'The processes of a started volume.',
        params: named,
        querystring: statusQuery,
        response: { 200: volumeProcesses, ...failures },
      },
    },
    request => manager.status(request.params.name, request.query),
  )
}

/** Routes that change a volume's bricks. */
export function brickRoutes(api: Api, manager: Manager): void {
  const answers = { 200: volumeView, ...failures }
  api.post(
    '/volumes/:name/bricks',
    {
      schema: {
        operationId: 'addBricks',
        tags,
        summary: 'Adds bricks: whole sets, or more replicas.',
        params: named,
        body: addBricksRequest,
        response: answers,
      },
    },
    request => manager.bricks.add(request.params.name, request.body),
  )
  api.post(
    '/volumes/:name/bricks/remove',
    {
      schema: {
        operationId: 'removeBricks',
        tags,
        summary: 'Drains and removes whole sets of bricks, or removes replicas.',
        params: named,
        body: removeBricksRequest,
        response: { ...answers, 200: volumeWithJob },
      },
    },
    request => manager.bricks.remove(request.params.name, request.body),
  )
  api.post(
    '/volumes/:name/bricks/replace',
    {
      schema: {
        operationId: 'replaceBrick',
        tags,
        summary: 'Puts an empty brick in the place of another; it is healed.',
        params: named,
        body: replaceBrickRequest,
        response: answers,
      },
    },
    request => manager.bricks.replace(request.params.name, request.body),
  )
  api.post(
    '/volumes/:name/bricks/move',
    {
      schema: {
        operationId: 'moveBrick',
        tags,
        summary: 'Moves a brick with its data while the volume is in use, as a job.',
        params: named,
        body: moveBrickRequest,
        response: { ...answers, 200: volumeWithJob },
      },
    },
    request => moveBrick(manager.context, request.params.name, request.body),
  )
  api.post(
    '/volumes/:name/bricks/reset',
    {
      schema: {
        operationId: 'resetBrick',
        tags,
        summary: 'Takes a brick down, or takes its emptied directory into use again.',
        params: named,
        body: resetBrickRequest,
        response: answers,
      },
    },
    request => manager.bricks.reset(request.params.name, request.body),
  )
}
