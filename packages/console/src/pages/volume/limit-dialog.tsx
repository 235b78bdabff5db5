/** Sets the limit of a directory, after showing its usage and its present limit. */

import { type QuotaDirectory, type QuotaLimitKind, sizeText } from '@ashlar/contract'
import { readCount } from '@ashlar/contract/values'
import { NativeSelect, Text, TextInput } from '@mantine/core'
import { useState } from 'react'
import { call } from '../../api/client.ts'
import { usePreview } from '../../api/use-preview.ts'
import { formatNumber } from '../../format.ts'
import { ChangeDialog } from '../../ui/change-dialog.tsx'
import { type Size, SizeInput, sizeBytes, sizeOf, useText } from '../../ui/fields.tsx'
import { Notice } from '../../ui/notice.tsx'

/** After this time, a directory without a limit shows the part of its usage that is counted. */
const COUNT_SECONDS_MAX = 2

interface LimitDialogProps {
  readonly name: string
  /** The limit to change. */
  readonly present?: { readonly path: string; readonly kind: QuotaLimitKind; readonly hard: number }
}

export function amount(kind: QuotaLimitKind, value: number): string {
  return kind === 'bytes' ? sizeText(value) : `${formatNumber(value)} objects`
}

export function usageOf(directory: QuotaDirectory, kind: QuotaLimitKind): number {
  return kind === 'bytes' ? directory.usedBytes : directory.files + directory.directories
}

export function LimitDialog({ name, present }: LimitDialogProps) {
  const path = useText(present?.path ?? '/')
  const objects = useText(String(present?.kind === 'objects' ? present.hard : 100_000))
  const [kind, setKind] = useState<QuotaLimitKind>(present?.kind ?? 'bytes')
  const [size, setSize] = useState<Size>(
    sizeOf(present?.kind === 'bytes' ? present.hard : 10 * 2 ** 30),
  )
  const hard = () => (kind === 'bytes' ? sizeBytes(size) : readCount(objects.value))
  const preview = usePreview(`quota ${name}`, path.value, async typed => {
    const query = { path: typed, waitSeconds: COUNT_SECONDS_MAX }
    return (await call('getQuota', { name, query })).directories[0] ?? null
  })
  const directory = preview.data ?? undefined
  const save = async () => {
    const body = { path: path.value, kind, hard: hard() }
    await preview.requireUnchanged(
      latest => latest && [latest.limits[kind]?.hard, isFull(latest, kind, hard)],
    )
    return call('setQuotaLimit', { name, body })
  }
  return (
    <ChangeDialog
      title="Set a limit"
      submit={directory?.limits[kind] ? 'Replace the limit' : 'Save'}
      preview={preview}
      harm={
        directory && isFull(directory, kind, hard)
          ? [`${subjectOf(directory)} is full at once with this limit, and writes there fail.`]
          : []
      }
      run={save}
      done={`${path.value} is limited.`}
    >
      <TextInput
        label="Directory"
        data-field="path"
        description="From the root of the volume. / is the whole volume."
        required
        spellCheck={false}
        {...path}
      />
      <NativeSelect
        label="Limit on"
        data={[
          { value: 'bytes', label: 'Bytes' },
          { value: 'objects', label: 'Files and directories' },
        ]}
        value={kind}
        onChange={event => setKind(event.target.value as QuotaLimitKind)}
      />
      <div role="status">
        {directory === undefined ? (
          preview.isPending && <Text c="dimmed">Counting…</Text>
        ) : (
          <Notice tone="info">{stateText(directory, kind)}</Notice>
        )}
      </div>
      {kind === 'bytes' ? (
        <SizeInput label="Hard limit" value={size} onChange={setSize} />
      ) : (
        <TextInput label="Hard limit" data-field="hard" required {...objects} />
      )}
    </ChangeDialog>
  )
}

/** False while the typed limit is invalid, which saving reports. */
function isFull(directory: QuotaDirectory, kind: QuotaLimitKind, hard: () => number): boolean {
  try {
    return usageOf(directory, kind) >= hard()
  } catch {
    return false
  }
}

function subjectOf({ path }: QuotaDirectory): string {
  return path === '/' ? 'The whole volume' : path
}

function stateText(directory: QuotaDirectory, kind: QuotaLimitKind): string {
  const limit = directory.limits[kind]
  const used = amount(kind, usageOf(directory, kind))
  const usage = directory.counting
    ? `is still being counted, and uses ${used} so far`
    : `uses ${used}`
  const rule =
    limit === null ? 'It has no such limit.' : `Its limit is ${amount(kind, limit.hard)}.`
  return `${subjectOf(directory)} ${usage}. ${rule}`
}
