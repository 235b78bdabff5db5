/** A table that renders one page of rows at a time. */

import { Group, Pagination, Table, Text, VisuallyHidden } from '@mantine/core'
import { type ReactNode, useState } from 'react'
import { formatNumber } from '../format.ts'
import './data-table.css'

export const PAGE_SIZE = 25

export interface Column<T> {
  /** Without a title: the row's actions. */
  readonly title?: string
  readonly width?: number | string
  readonly cell: (row: T) => ReactNode
}

/** `number` starts at 1. */
interface Paging {
  readonly number: number
  readonly total: number
  readonly onChange: (number: number) => void
}

interface DataTableProps<T> {
  readonly columns: readonly Column<T>[]
  readonly rows: readonly T[]
  readonly rowKey: (row: T, index: number) => string | number
  readonly empty?: ReactNode
  /** Given if glusterd does the paging, and `rows` is one page. */
  readonly paging?: Paging
}

export function DataTable<T>({ columns, rows, rowKey, empty, paging }: DataTableProps<T>) {
  const local = usePage(rows)
  if (rows.length === 0)
    return typeof empty === 'string' ? (
      <Text className="panel-row" c="dimmed">
        {empty}
      </Text>
    ) : (
      empty
    )
  return (
    <>
      <div className="data-table" tabIndex={0}>
        <Table>
          <Table.Thead>
            <Table.Tr>
              {columns.map(({ title, width }) => (
                <Table.Th key={title ?? ''} w={width}>
                  {title ?? <VisuallyHidden>Actions</VisuallyHidden>}
                </Table.Th>
              ))}
            </Table.Tr>
          </Table.Thead>
          <Table.Tbody>
            {local.rows.map((row, index) => (
              <Table.Tr key={rowKey(row, index)}>
                {columns.map(({ title, cell }) => (
                  <Table.Td
                    key={title ?? ''}
                    data-label={title}
                    data-actions={title === undefined || undefined}
                  >
                    <div>{cell(row)}</div>
                  </Table.Td>
                ))}
              </Table.Tr>
            ))}
          </Table.Tbody>
        </Table>
      </div>
      <Pager {...(paging ?? local.paging)} />
    </>
  )
}

/** The current page of a list that may shrink. */
export function usePage<T>(all: readonly T[]): { rows: readonly T[]; paging: Paging } {
  const [wanted, onChange] = useState(1)
  const number = Math.min(wanted, pageCount(all.length))
  const rows = all.slice((number - 1) * PAGE_SIZE, number * PAGE_SIZE)
  return { rows, paging: { number, total: all.length, onChange } }
}

export function pageCount(total: number): number {
  return Math.max(1, Math.ceil(total / PAGE_SIZE))
}

export function Pager({ number, total, onChange }: Paging) {
  if (total <= PAGE_SIZE) return null
  const first = (number - 1) * PAGE_SIZE + 1
  const last = Math.min(total, number * PAGE_SIZE)
  return (
    <Group className="panel-row" justify="space-between">
      <Text size="xs" c="dimmed">
        {formatNumber(first)}–{formatNumber(last)} of {formatNumber(total)}
      </Text>
      <Pagination
        size="sm"
        value={number}
        total={pageCount(total)}
        onChange={onChange}
        getControlProps={control => ({ 'aria-label': `${control} page` })}
      />
    </Group>
  )
}

/** A cell of two lines. */
export function Stacked({ children, below }: { children: ReactNode; below: ReactNode }) {
  return (
    <>
      <Text component="div" fw={520}>
        {children}
      </Text>
      <Text size="xs" c="dimmed">
        {below}
      </Text>
    </>
  )
}
