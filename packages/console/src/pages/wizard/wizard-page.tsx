/** Creates a volume in three steps: its type, its name and bricks, and a review. */

import { Button, Checkbox, Grid, Group, Stack, Stepper, TextInput } from '@mantine/core'
import { useState } from 'react'
import { Link, useLocation } from 'wouter'
import { useChange } from '../../api/use-change.ts'
import { Notice } from '../../ui/notice.tsx'
import { Page } from '../../ui/page.tsx'
import { volumePath } from '../../ui/volume-link.tsx'
import { createVolume, type Draft, NEW_DRAFT } from './draft.ts'
import { PlacementStep } from './placement-step.tsx'
import { PlanPreview } from './plan-preview.tsx'
import { TypeStep } from './type-step.tsx'
import { usePlan } from './use-plan.ts'

const REVIEW = 2

export function WizardPage() {
  const [, navigate] = useLocation()
  const [step, setStep] = useState(0)
  const [draft, setDraft] = useState(NEW_DRAFT)
  const update = (change: Partial<Draft>) => setDraft(old => ({ ...old, ...change }))
  const preview = usePlan(draft)
  const create = useChange({
    run: async () => preview.plan && createVolume(draft, preview.plan),
    done: `${draft.name} is created.`,
    onDone: () => navigate(volumePath(draft.name)),
  })
  const go = (next: number) => {
    create.reset()
    setStep(next)
  }
  return (
    <Page title="Create a volume" subtitle="Nothing changes until the last step">
      <form
        onSubmit={event => {
          event.preventDefault()
          if (step === REVIEW) create.mutate()
          else go(step + 1)
        }}
      >
        <Stack gap="lg">
          <Stepper
            active={step}
            size="sm"
            styles={{ steps: { maxWidth: 640 } }}
            contentPadding="lg"
          >
            <Stepper.Step label="Type">
              <TypeStep draft={draft} update={update} />
            </Stepper.Step>
            <Stepper.Step label="Name and bricks">
              <Grid>
                <Grid.Col span={{ base: 12, md: 4.5 }}>
                  <PlacementStep draft={draft} update={update} />
                </Grid.Col>
                <Grid.Col span={{ base: 12, md: 7.5 }}>
                  <PlanPreview title="Preview" preview={preview} />
                </Grid.Col>
              </Grid>
            </Stepper.Step>
            <Stepper.Step label="Review">
              <PlanPreview title={`Review ${draft.name}`} preview={preview} />
              <TextInput
                mt="lg"
                maw={640}
                label="Client hosts"
                description="Addresses, subnets or host names, separated by commas. The pool’s servers and clients with credentials need no entry."
                placeholder="10.0.0.0/24"
                value={draft.hosts}
                onChange={event => update({ hosts: event.target.value })}
              />
              <Checkbox
                mt="lg"
                label="Start the volume, so that clients can mount it"
                checked={draft.start}
                onChange={event => update({ start: event.target.checked })}
              />
              <Checkbox
                mt="sm"
                label="Protect it with scrubs and hourly snapshots"
                description="Scrubs read all files every two weeks. Snapshots keep deleted data for a week, and are left out where each would be a full copy."
                disabled={!draft.start}
                checked={draft.start && draft.protect}
                onChange={event => update({ protect: event.target.checked })}
              />
              <Checkbox
                mt="sm"
                label="Encrypt its traffic, and admit only clients with credentials"
                disabled={!draft.start || !draft.protect}
                checked={draft.start && draft.protect && draft.secure}
                onChange={event => update({ secure: event.target.checked })}
              />
            </Stepper.Step>
          </Stepper>
          {create.error !== null && <Notice tone="critical">{create.error.message}</Notice>}
          <Group justify="flex-end" gap="xs">
            {step === 0 ? (
              <Button variant="default" component={Link} href="/volumes">
                Cancel
              </Button>
            ) : (
              <Button variant="default" disabled={create.isPending} onClick={() => go(step - 1)}>
                Back
              </Button>
            )}
            <Button
              type="submit"
              disabled={step > 0 && !preview.current}
              loading={create.isPending}
            >
              {step === REVIEW ? 'Create volume' : 'Next'}
            </Button>
          </Group>
        </Stack>
      </form>
    </Page>
  )
}
