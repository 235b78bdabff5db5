/** For administrators: tokens, clients, alerts, webhooks and the audit log. */

import { Page } from '../../ui/page.tsx'
import { AlertsPanel } from './alerts-panel.tsx'
import { AuditPanel } from './audit-panel.tsx'
import { ClientsPanel } from './clients-panel.tsx'
import { TokensPanel } from './tokens-panel.tsx'
import { WebhooksPanel } from './webhooks-panel.tsx'

export function AccessPage() {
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
