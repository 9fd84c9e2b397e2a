import { useEffect, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import type { ClusterFacts, ReasonFacts } from '../facts.js'
import { memory } from '../live.js'
import { clock } from '../words.js'

const solvedMs = 60_000

/** One sentence and one command for each thing. New ones come last; a solved one stays for a minute, in pencil. */
export function Reasons({ facts }: { facts: ClusterFacts }): JSX.Element {
  const { reasons, atMs } = facts
  const solved = useSolved(facts)
  const sorted = reasons.toSorted((a, b) => a.sinceMs - b.sinceMs)
  return (
    <section class="first">
      <div class="head">
        <h2>Not as it should be</h2>
        <span class="aside" data-v="reasons">
          {reasons.length}
        </span>
      </div>
      <ol class="reasons" aria-live="polite">
        {sorted.map((reason) => (
          <li key={keyOf(reason)} class={reason.canWait ? '' : 'now'} title={reason.help}>
            <p>{reason.sentence}</p>
            {reason.command === null ? (
              <p class="help">{withCode(reason.help)}</p>
            ) : (
              <Command command={reason.command} on={machineOf(reason, facts)} />
            )}
          </li>
        ))}
        {solved.map((reason) => (
          <li key={`solved ${keyOf(reason)}`} class="over">
            <p class="waits">It was: {reason.sentence}</p>
          </li>
        ))}
        {reasons.length === 0 && solved.length === 0 && (
          <li class="none">
            <p>Nothing, since {clock(memory.value.calmSinceMs ?? atMs)}.</p>
          </li>
        )}
      </ol>
    </section>
  )
}

/** Most commands work from anywhere; these act on the machine where they are typed. */
const machineOf = ({ command, subject }: ReasonFacts, { nodes }: ClusterFacts): string =>
  /^clustor (start|bench) /.test(command ?? '') && nodes.some(({ node }) => node === subject)
    ? subject
    : ''

/** What stands between backticks is code. */
const withCode = (text: string): (JSX.Element | string)[] =>
  text.split('`').map((part, at) => (at % 2 === 0 ? part : <code key={at}>{part}</code>))

const keyOf = ({ code, subject }: ReasonFacts): string => `${code} ${subject}`

/** Those of the last minute that are gone, as they were told last. */
function useSolved({ reasons, nodes, atMs }: ClusterFacts): ReasonFacts[] {
  const [past, setPast] = useState(new Map<string, { reason: ReasonFacts; seenMs: number }>())
  useEffect(() => {
    setPast((before) => {
      if (before.size + reasons.length === 0) return before
      const kept = [...before].filter(([, { seenMs }]) => atMs - seenMs < solvedMs)
      return new Map([
        ...kept,
        ...reasons.map((reason) => [keyOf(reason), { reason, seenMs: atMs }] as const),
      ])
    })
  }, [atMs])
  // A node that does not answer has solved nothing.
  const silent = nodes.flatMap(({ node, silentSinceMs }) => (silentSinceMs === null ? [] : node))
  const gone = [...past].filter(([key]) => !reasons.some((reason) => keyOf(reason) === key))
  return gone.flatMap(([, { reason }]) => (silent.includes(reason.subject) ? [] : reason))
}

/** The console changes nothing: it shows the command, and copies it. */
export function Command({ command, on = '' }: { command: string; on?: string }): JSX.Element {
  const [isCopied, setCopied] = useState(false)
  const copy = (): void => {
    navigator.clipboard.writeText(command).then(
      () => {
        setCopied(true)
        setTimeout(() => {
          setCopied(false)
        }, 1_500)
      },
      // A browser copies for secure pages only; the command is there to be marked.
      () => undefined,
    )
  }
  return (
    <p class="do">
      {on !== '' && <small>on {on}</small>}
      <code>
        {command.split(' ').map((word, at) => (
          <>
            {at > 0 && ' '}
            <span key={at}>{word}</span>
          </>
        ))}
      </code>
      <button type="button" onClick={copy}>
        {isCopied ? 'copied' : 'copy'}
      </button>
    </p>
  )
}
