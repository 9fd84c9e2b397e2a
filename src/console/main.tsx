/** The console of a node: one look says whether writes are safe, and what to do when they are not. */
import { render } from 'preact'
import type { JSX } from 'preact'
import { facts, listen, silentSeconds } from './live.js'
import { listenToKeys, page } from './navigation.js'
import { onDemand } from './on-demand.js'
import { Operations } from './pages/operations.js'
import { Overview } from './pages/overview.js'
import { Partition } from './pages/partition.js'
import { Dialogs } from './parts/dialogs.js'
import { Rail } from './parts/rail.js'
import { Say } from './parts/say.js'

const productPages = onDemand(() => import('./pages/product.js'))

function Console(): JSX.Element {
  return (
    <>
      <Rail facts={facts.value} />
      <main>{currentPage()}</main>
      <Dialogs />
    </>
  )
}

function currentPage(): JSX.Element | null {
  if (facts.value === null) return <Waiting />
  const { name, subject } = page.value
  if (name === 'partition') return <Partition name={subject} facts={facts.value} />
  if (name === 'operations') return <Operations facts={facts.value} />
  if (name === 'overview') return <Overview facts={facts.value} />
  const loaded = productPages()
  if (loaded === 'loading') return null
  if (loaded === 'failed')
    return (
      <Say
        title={`${name} cannot be shown.`}
        wrong="The node has stopped or has a new version: load the page again."
      />
    )
  return <loaded.Product key={name} name={name} about={subject} />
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
document.body.replaceChildren()
render(<Console />, document.body)
