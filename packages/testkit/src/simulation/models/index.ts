/** The volume model of each plan. */

import type { Plan } from '../plan.ts'
import type { VolumeModel } from '../volume-model.ts'
import { dispersedModel } from './dispersed.ts'
import { replicatedModel } from './replicated.ts'
import { stripedModel } from './striped.ts'

export function modelOf(plan: Plan): VolumeModel {
  if (plan.disperse !== undefined) return dispersedModel(plan, plan.disperse)
  return plan.stripe === undefined ? replicatedModel(plan) : stripedModel(plan, plan.stripe)
}
