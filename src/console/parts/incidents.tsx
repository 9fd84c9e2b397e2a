import { useSignal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import type { JSX } from 'preact'
import { ask } from '../ask.js'
import type { Answer } from '../ask.js'
import type { IncidentFacts } from '../facts.js'
import { isHeld } from '../live.js'
import { moment } from '../words.js'
import { withCode } from './reasons.js'

interface Report {
  readonly incidents: readonly IncidentFacts[]
  readonly unheard: readonly string[]
}

/** Each look calls every node. */
const lookMs = 15_000
const shownMax = 30

/** What went wrong in the last week, the newest first. */
export function Incidents({ nowMs }: { nowMs: number }): JSX.Element | null {
  const answer = useIncidents()
  if (answer === null) return null
  const { incidents = [], unheard = [] } = 'value' in answer ? answer.value : {}
  return (
    <section>
      <div class="head">
        <h2>Incidents</h2>
        <span class="aside">in the last 7 days, UTC</span>
      </div>
      {'refusal' in answer && <p class="waits">{answer.refusal}</p>}
      {'value' in answer && incidents.length === 0 && <p class="waits">None.</p>}
      <ol class="reasons incidents">
        {incidents
          .slice(-shownMax)
          .reverse()
          .map((incident) => (
            <Incident
              key={`${incident.code} ${incident.subject} ${incident.startMs}`}
              incident={incident}
              nowMs={nowMs}
            />
          ))}
      </ol>
      {incidents.length > shownMax && (
        <p class="waits">{withCode('`clustor why --since 7d` lists the earlier ones.')}</p>
      )}
      {unheard.length > 0 && <p class="waits">The records of {unheard.join(', ')} are missing.</p>}
    </section>
  )
}

function Incident({ incident, nowMs }: { incident: IncidentFacts; nowMs: number }): JSX.Element {
  const { sentence, effects, help, startMs, endMs, count, nodes } = incident
  return (
    <li class={endMs === null ? 'now' : ''}>
      <p>{sentence}</p>
      <p class="help">
        {moment(startMs, nowMs)} to {endMs === null ? 'now' : moment(endMs, nowMs)}
        {count > 1 && `, ${count} times`}, reported by {nodes.join(', ')}. {effects.join(' ')}
      </p>
      {endMs === null && <p class="help">{withCode(help)}</p>}
    </li>
  )
}

function useIncidents(): Answer<Report> | null {
  const shown = useSignal<Answer<Report> | null>(null)
  useEffect(() => {
    const look = (): void => {
      ask<Report>('incidents', { since: '7d' }, AbortSignal.timeout(lookMs))
        .then((answer) => (shown.value = answer))
        .catch(reportError)
    }
    look()
    const timer = setInterval(() => {
      if (!isHeld.value && !document.hidden) look()
    }, lookMs)
    return () => {
      clearInterval(timer)
    }
  }, [])
  return shown.value
}
