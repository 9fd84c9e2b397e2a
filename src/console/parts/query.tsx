import { useSignal } from '@preact/signals'
import { useEffect, useRef } from 'preact/hooks'
import type { JSX } from 'preact'
import { askPage } from '../ask.js'
import type { Answer } from '../ask.js'
import type { QueryFacts, QueryResult } from '../page-facts.js'
import { count } from '../words.js'
import { Table } from './table.js'

/** A box for a question that changes nothing, and a slider for the position as of which it is answered. */
export function Query({ query, page }: { query: QueryFacts; page: string }): JSX.Element {
  const text = useSignal(query.example)
  const position = useSignal<number | null>(null)
  const { answer, isBusy, run } = useAnswer(page, () => ({
    about: query.about,
    text: text.value,
    position: String(position.value ?? ''),
  }))
  useEffect(() => {
    if (query.isCheap) run()
  }, [])
  return (
    <>
      <textarea
        class="sql"
        rows={4}
        spellcheck={false}
        aria-label="Query"
        value={text.value}
        onInput={({ currentTarget }) => {
          text.value = currentTarget.value
        }}
        onKeyDown={({ key, ctrlKey, metaKey }) => {
          if (key === 'Enter' && (ctrlKey || metaKey)) run()
        }}
      />
      <AsOf
        last={query.lastPosition}
        position={position.value}
        move={(to) => {
          position.value = to
          run()
        }}
      />
      <p class="run">
        <button type="button" title="Ctrl-Enter" onClick={run}>
          Run
        </button>
        <span role="status">{isBusy ? 'waits for the answer' : summaryOf(answer)}</span>
      </p>
      {answer !== null && 'value' in answer && <Table table={answer.value.table} page={page} />}
    </>
  )
}

interface AsOfProperties {
  readonly last: number
  /** Null follows the end of the log. */
  readonly position: number | null
  readonly move: (position: number | null) => void
}

const AsOf = ({ last, position, move }: AsOfProperties): JSX.Element => (
  <label class="asof">
    AS OF POSITION
    <input
      type="range"
      max={last}
      value={position ?? last}
      style={{ '--at': `${position === null ? 100 : (position / last) * 100}%` }}
      onInput={({ currentTarget: { valueAsNumber } }) => {
        move(valueAsNumber < last ? valueAsNumber : null)
      }}
    />
    <output>{position === null ? 'now' : count(position)}</output>
  </label>
)

function summaryOf(answer: Answer<QueryResult> | null): JSX.Element | string {
  if (answer === null) return ''
  return 'value' in answer ? answer.value.summary : <span class="bad">✕ {answer.refusal}</span>
}

interface Asking {
  readonly answer: Answer<QueryResult> | null
  readonly isBusy: boolean
  readonly run: () => void
}

/** One question is under way at a time. A slider that is dragged asks hundreds, of which only the newest follows. */
function useAnswer(page: string, question: () => Record<string, string>): Asking {
  const answer = useSignal<Answer<QueryResult> | null>(null)
  const isBusy = useSignal(false)
  const next = useRef<Record<string, string> | null>(null)
  const work = async (): Promise<void> => {
    isBusy.value = true
    while (next.current !== null) {
      const asked = next.current
      next.current = null
      answer.value = await askPage(`${page}/query`, asked)
    }
    isBusy.value = false
  }
  const run = (): void => {
    next.current = question()
    if (!isBusy.value) work().catch(reportError)
  }
  return { answer: answer.value, isBusy: isBusy.value, run }
}
