/** Tokens, clients, alerts, webhooks and the audit log. Read-only callers see the clients. */

import { useIsAdmin } from '../../api/session.ts'
import { Page } from '../../ui/page.tsx'
import { AlertsPanel } from './alerts-panel.tsx'
import { AuditPanel } from './audit-panel.tsx'
import { ClientsPanel } from './clients-panel.tsx'
import { TokensPanel } from './tokens-panel.tsx'
import { WebhooksPanel } from './webhooks-panel.tsx'

export function AccessPage() {
  if (!useIsAdmin()) {
    return (
      <Page
        title="Access"
        subtitle="Tokens, alerts, webhooks and the audit log need an admin token"
      >
        <ClientsPanel />
      </Page>
    )
  }
  return (
    <Page
      title="Access"
      subtitle="Tokens for people and programs, clients of volumes, alerts, webhooks, and the audit log"
    >
      <TokensPanel />
      <ClientsPanel />
      <AlertsPanel />
      <WebhooksPanel />
      <AuditPanel />
    </Page>
  )
}
