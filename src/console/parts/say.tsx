import type { JSX } from 'preact'
import { facts, silentSeconds } from '../live.js'
import { clock } from '../words.js'

interface SayProperties {
  readonly title: string
  readonly wrong?: string
  readonly note?: string
}

/** A page begins with a sentence that says how it is, and one that says what is not right. When its node is silent, it says since when. */
export const Say = ({ title, wrong = '', note = '' }: SayProperties): JSX.Element => (
  <header class="say">
    <h1 tabIndex={-1}>{title}</h1>
    {wrong !== '' && <p class="bad">{wrong}</p>}
    {note !== '' && <p>{note}</p>}
    <h1 class="stale">This is how it was at {clock(facts.value?.atMs ?? 0)}.</h1>
    <p class="stale bad">
      {facts.value?.seenThrough ?? 'The node'} has not answered this console for{' '}
      {silentSeconds.value} s.
    </p>
    <p class="live">
      <span data-v="clock">{clock(facts.value?.atMs ?? 0)}</span> UTC
    </p>
  </header>
)
