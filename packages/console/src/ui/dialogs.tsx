/** Holds the one open dialog above the pages, so that it outlives the row or menu that opened it. */

import { Button, type ButtonProps } from '@mantine/core'
import { useDidUpdate } from '@mantine/hooks'
import { createContext, type ReactNode, use, useRef, useState } from 'react'
import { useLocation } from 'wouter'
import { useIsAdmin } from '../api/session.ts'

/**
 * Opens a dialog in place of the current one; null closes it. A dialog also closes when the page
 * changes, unless it is `lasting`: a secret cannot be shown again.
 */
type ShowDialog = (dialog: ReactNode, options?: { readonly lasting: boolean }) => void

const DialogContext = createContext<ShowDialog>(() => undefined)

export function useShowDialog(): ShowDialog {
  return use(DialogContext)
}

export function DialogHost({ children }: { children: ReactNode }) {
  const [dialog, setDialog] = useState<ReactNode>(null)
  const opener = useRef<HTMLElement>(null)
  const isLasting = useRef(false)
  const [location] = useLocation()
  useDidUpdate(() => {
    if (!isLasting.current) setDialog(null)
  }, [location])
  const show: ShowDialog = (next, options) => {
    isLasting.current = options?.lasting === true
    if (dialog === null) opener.current = focusedControl()
    setDialog(next)
    if (next === null) requestAnimationFrame(() => opener.current?.focus())
  }
  return (
    <DialogContext value={show}>
      {children}
      {dialog}
    </DialogContext>
  )
}

/** For an item of a menu, which is about to close: the menu's button. */
function focusedControl(): HTMLElement | null {
  const focused = document.activeElement as HTMLElement | null
  const menuButton = focused?.closest('[role=menu]')?.getAttribute('aria-labelledby')
  return menuButton ? document.getElementById(menuButton) : focused
}

/** Opens a dialog for a change. Hidden from read-only callers. */
export function DialogButton({ dialog, ...button }: { dialog: ReactNode } & ButtonProps) {
  const show = useShowDialog()
  if (!useIsAdmin()) return null
  return <Button {...button} onClick={() => show(dialog)} />
}
