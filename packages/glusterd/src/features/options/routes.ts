/**
 * Option routes: for a volume, for the pool, and the help.
 */

import {
  optionHelp,
  optionSetting,
  optionValue,
  resetAnswer,
  setOptionsRequest,
  volumeWithNotices,
} from '@ashlar/contract'
import { z } from 'zod'
import type { Manager } from './commands.ts'
import { completeKey } from '../../model/options/lookup.ts'
import { noticesFor } from '../../model/options/support.ts'
import { failures } from '../../daemon/api/failures.ts'
import { type Api, readOnly } from '../shared/route.ts'

const named = z.object({ name: z.string() })
const keyed = named.extend({ key: z.string() })
const forced = z.object({ force: z.stringbool().default(false) })
const tags = ['options']

export function optionRoutes(api: Api, manager: Manager): void {
  volumeOptionRoutes(api, manager)
  poolOptionRoutes(api, manager)
}

function volumeOptionRoutes(api: Api, manager: Manager): void {
  api.get(
    '/volumes/:name/options',
    {
      config: readOnly,
      schema: {
        operationId: 'listVolumeOptions',
        tags,
        summary: 'Every option of a volume with its value.',
        params: named,
        response: { 200: z.array(optionValue), ...failures },
      },
    },
    request => manager.options(request.params.name),
  )
  api.get(
    '/volumes/:name/options/:key',
    {
      config: readOnly,
      schema: {
        operationId: 'getVolumeOption',
        tags,
        summary: 'The value of one option.',
        params: keyed,
        response: { 200: optionValue, ...failures },
      },
    },
    request => manager.option(request.params.name, request.params.key),
  )
  api.patch(
    '/volumes/:name/options',
    {
      schema: {
        operationId: 'setVolumeOptions',
        tags,
        summary: 'Sets options, all of them or none.',
        params: named,
        body: setOptionsRequest,
        response: { 200: volumeWithNotices, ...failures },
      },
    },
    async ({ params, body }) => ({
      ...(await manager.set(params.name, body.options)),
      notices: noticesFor(body.options),
    }),
  )
  api.delete(
    '/volumes/:name/options',
    {
      schema: {
        operationId: 'resetVolumeOptions',
        tags,
        summary: 'Resets all options of a volume.',
        params: named,
        querystring: forced,
        response: { 200: resetAnswer, ...failures },
      },
    },
    async request => ({
      message: await manager.reset(request.params.name, undefined, request.query.force),
    }),
  )
  api.delete(
    '/volumes/:name/options/:key',
    {
      schema: {
        operationId: 'resetVolumeOption',
        tags,
        summary: 'Resets one option.',
        params: keyed,
        querystring: forced,
        response: { 200: resetAnswer, ...failures },
      },
    },
    async request => ({
      message: await manager.reset(request.params.name, request.params.key, request.query.force),
    }),
  )
}

function poolOptionRoutes(api: Api, manager: Manager): void {
  const key = z.object({ key: z.string() })
  api.get(
    '/options',
    {
      config: readOnly,
      schema: {
        operationId: 'listPoolOptions',
        tags,
        summary: 'Options of the pool.',
        response: { 200: z.array(optionValue) },
      },
    },
    () => manager.poolOptions(),
  )
  api.get(
    '/options/:key',
    {
      config: readOnly,
      schema: {
        operationId: 'getPoolOption',
        tags,
        summary: 'One option of the pool.',
        params: key,
        response: { 200: optionValue, ...failures },
      },
    },
    request => manager.poolOption(request.params.key),
  )
  api.patch(
    '/options',
    {
      schema: {
        operationId: 'setPoolOption',
        tags,
        summary: 'Sets an option of the pool.',
        body: setOptionsRequest,
        response: { 200: z.array(optionValue), ...failures },
      },
    },
    async request => {
      await manager.setPool(request.body.options)
      return manager.poolOptions().map(option => {
        const [notice] = noticesFor(
          request.body.options.filter(({ key }) => completeKey(key) === option.key),
        )
        return notice === undefined ? option : { ...option, notice }
      })
    },
  )
  api.delete(
    '/options',
    {
      schema: {
        operationId: 'resetPoolOptions',
        tags,
        summary: 'Resets one option of the pool, or all.',
        querystring: key.partial(),
        response: { 200: resetAnswer, ...failures },
      },
    },
    async request => ({ message: await manager.resetPool(request.query.key) }),
  )
  api.get(
    '/option-help',
    {
      config: readOnly,
      schema: {
        operationId: 'listOptionHelp',
        tags,
        summary: 'The options that can be set.',
        response: { 200: z.array(optionHelp) },
      },
    },
    () => manager.help(),
  )
  api.get(
    '/groups/:name',
    {
      config: readOnly,
      schema: {
        operationId: 'getOptionGroup',
        tags,
        summary: 'The settings of an option profile.',
        params: named,
        response: { 200: z.array(optionSetting), ...failures },
      },
    },
    request => manager.group(request.params.name),
  )
}
