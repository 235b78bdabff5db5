/** The login page without a session; with one, the page that the URL's fragment names. */

import { Route, Router, Switch } from 'wouter'
import { useHashLocation } from 'wouter/use-hash-location'
import { SessionContext, useSession } from '../api/session.ts'
import { AccessPage } from '../pages/access/access-page.tsx'
import { EventsPage } from '../pages/events/events-page.tsx'
import { HealingPage } from '../pages/healing/healing-page.tsx'
import { JobsPage } from '../pages/jobs/jobs-page.tsx'
import { PoolOptionsPage } from '../pages/options/pool-options-page.tsx'
import { OverviewPage } from '../pages/overview/overview-page.tsx'
import { ServerPage } from '../pages/servers/server-page.tsx'
import { ServersPage } from '../pages/servers/servers-page.tsx'
import { VolumePage } from '../pages/volume/volume-page.tsx'
import { VolumesPage } from '../pages/volumes/volumes-page.tsx'
import { WizardPage } from '../pages/wizard/wizard-page.tsx'
import { DialogHost } from '../ui/dialogs.tsx'
import { Page } from '../ui/page.tsx'
import { Layout } from './layout.tsx'
import { LoginPage } from './login-page.tsx'

export function App() {
  const { data: session, isPending } = useSession()
  if (isPending) return null
  if (!session) return <LoginPage />
  return (
    <SessionContext value={session}>
      <Router hook={useHashLocation}>
        <DialogHost>
          <Layout session={session}>
            <Switch>
              <Route path="/" component={OverviewPage} />
              <Route path="/servers" component={ServersPage} />
              <Route path="/servers/:id">{({ id }) => <ServerPage key={id} id={id} />}</Route>
              <Route path="/volumes" component={VolumesPage} />
              <Route path="/volumes/:name/:tab?">
                {({ name, tab }) => <VolumePage key={name} name={name} tab={tab} />}
              </Route>
              <Route path="/healing" component={HealingPage} />
              <Route path="/jobs" component={JobsPage} />
              <Route path="/events" component={EventsPage} />
              <Route path="/options" component={PoolOptionsPage} />
              {session.role === 'admin' && (
                <Route path="/create-volume/:step?">
                  {({ step }) => <WizardPage step={step} />}
                </Route>
              )}
              <Route path="/access" component={AccessPage} />
              <Route>
                <Page
                  title="Page not found"
                  subtitle="It does not exist, or needs an admin token."
                />
              </Route>
            </Switch>
          </Layout>
        </DialogHost>
      </Router>
    </SessionContext>
  )
}
