/** The frame around every page: navigation, the age of the figures, and the session's controls. */

import type { SessionView } from '@ashlar/contract'
import { Burger } from '@mantine/core'
import { useDidUpdate, useDisclosure } from '@mantine/hooks'
import { type ReactNode, useRef } from 'react'
import { useLocation } from 'wouter'
import { Account } from './account.tsx'
import { Brand } from './brand.tsx'
import { Freshness, OfflineNotice } from './freshness.tsx'
import './layout.css'
import { Navigation } from './navigation.tsx'

export function Layout({ session, children }: { session: SessionView; children: ReactNode }) {
  const [menuOpen, menu] = useDisclosure()
  const main = useRef<HTMLElement>(null)
  const [location] = useLocation()
  // Without a volume's tab or the wizard's step, which keep the focus or set it themselves.
  const page = location.split('/', location.startsWith('/create-volume') ? 2 : 3).join('/')
  useDidUpdate(() => {
    menu.close()
    main.current?.focus({ preventScroll: true })
    window.scrollTo(0, 0)
  }, [page])
  return (
    <div className="layout">
      <header className="sidebar" data-open={menuOpen || undefined}>
        <button type="button" className="skip" onClick={() => main.current?.focus()}>
          Skip to content
        </button>
        <div className="sidebar-brand">
          <Brand size={26} />
          <Burger opened={menuOpen} onClick={menu.toggle} hiddenFrom="sm" aria-label="Menu" />
        </div>
        <div className="sidebar-menu">
          <Navigation />
          <Freshness />
          <Account session={session} />
        </div>
      </header>
      <main ref={main} tabIndex={-1}>
        <OfflineNotice />
        {children}
      </main>
    </div>
  )
}
