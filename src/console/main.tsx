/** The console of a node: one look says whether writes are safe, and what to do when they are not. */
import { render } from 'preact'
import type { JSX } from 'preact'
import { facts, listen, silentSeconds } from './live.js'
import { listenToKeys, page } from './navigation.js'
import { onDemand } from './on-demand.js'
import { Overview } from './pages/overview.js'
import { Dialogs } from './parts/dialogs.js'
import { Rail } from './parts/rail.js'
import { Say } from './parts/say.js'

const otherPages = onDemand(() => import('./pages/others.js'))

function Console(): JSX.Element {
  return (
    <>
      {facts.value ? <Rail facts={facts.value} /> : <nav class="rail" />}
      <main>{currentPage()}</main>
      <Dialogs />
    </>
  )
}

function currentPage(): JSX.Element | null {
  if (facts.value === null) return <Waiting />
  const { name } = page.value
  if (name === 'overview') return <Overview facts={facts.value} />
  const loaded = otherPages()
  if (loaded === 'loading') return null
  if (loaded === 'failed')
    return (
      <Say
        title={`${name} cannot be shown.`}
        wrong="The node did not send it: load the page again."
      />
    )
  return <loaded.OtherPage page={page.value} facts={facts.value} />
}

/** Takes over from the same words in index.html. */
const Waiting = (): JSX.Element => (
  <header class="say">
    <p>Asking the nodes of the cluster.</p>
    <p class="stale bad">The node has not answered this console for {silentSeconds.value} s.</p>
  </header>
)

listen()
listenToKeys()
// Whoever is at the console may want the other pages when the node has stopped.
addEventListener('pointerover', otherPages, { once: true })
document.body.replaceChildren()
render(<Console />, document.body)
