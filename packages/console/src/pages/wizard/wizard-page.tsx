/** Creates a volume in three steps: its type, its name and bricks, and a review. */

import { Box, Button, Checkbox, Grid, Group, Stack, Stepper, TextInput } from '@mantine/core'
import { useSessionStorage } from '@mantine/hooks'
import { useMemo } from 'react'
import { Link, Redirect, useLocation } from 'wouter'
import { useChange } from '../../api/use-change.ts'
import { ForceCheckbox } from '../../ui/fields.tsx'
import { Failure, Form, ignoreSecondClick } from '../../ui/form.tsx'
import { Page } from '../../ui/page.tsx'
import { volumePath } from '../../ui/volume-link.tsx'
import { createVolume, type Draft, NEW_DRAFT } from './draft.ts'
import { PlacementStep } from './placement-step.tsx'
import { PlanPreview } from './plan-preview.tsx'
import { TypeStep } from './type-step.tsx'
import { usePlan } from './use-plan.ts'

/** Each step has a URL, so that the browser's Back leads to the previous one. */
const STEPS = [undefined, 'bricks', 'review']
const REVIEW = 2

export function WizardPage({ step: stepName }: { step: string | undefined }) {
  const [, navigate] = useLocation()
  const step = STEPS.indexOf(stepName)
  // The draft outlasts a visit to another page, and a reload.
  const [edits, setEdits, discard] = useSessionStorage<Partial<Draft>>({
    key: 'ashlar-volume-draft',
    defaultValue: NEW_DRAFT,
    getInitialValueInEffect: false,
  })
  const draft = useMemo(() => ({ ...NEW_DRAFT, ...edits }), [edits])
  const update = (change: Partial<Draft>) => setEdits(old => ({ ...old, ...change }))
  const preview = usePlan(draft)
  const create = useChange({
    run: async () => preview.plan && createVolume(draft, preview.plan),
    done: `${draft.name} is created.`,
    onDone: () => {
      navigate(volumePath(draft.name), { replace: true })
      discard()
    },
  })
  const go = (next: number) => {
    create.dismiss()
    navigate(['/create-volume', STEPS[next]].filter(Boolean).join('/'))
  }
  if (step < 0) return <Redirect to="/create-volume" replace />
  return (
    <Page title="Create a volume" subtitle="Nothing changes until the last step">
      <Form onSubmit={() => (step === REVIEW ? create.start() : go(step + 1))}>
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
                  <PlanPreview title="Preview" draft={draft} preview={preview} />
                </Grid.Col>
              </Grid>
            </Stepper.Step>
            <Stepper.Step label="Review">
              <PlanPreview title={`Review ${draft.name}`} draft={draft} preview={preview} />
              {draft.placement === 'bricks' && (
                <Box mt="lg">
                  <ForceCheckbox
                    checked={draft.force}
                    onChange={event => update({ force: event.target.checked })}
                  />
                </Box>
              )}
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
                description="Scrubs read all files every two weeks. Snapshots keep deleted data for a week, are visible to users in .snaps, and are left out where each would be a full copy."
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
          {create.error !== null && <Failure error={create.error} />}
          <Group justify="flex-end" gap="xs">
            {step === 0 ? (
              <Button variant="default" component={Link} href="/volumes" onClick={discard}>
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
              onClick={ignoreSecondClick}
            >
              {step === REVIEW ? 'Create volume' : 'Next'}
            </Button>
          </Group>
        </Stack>
      </Form>
    </Page>
  )
}
