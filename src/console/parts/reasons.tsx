import { useEffect, useState } from 'preact/hooks'
import type { JSX } from 'preact'
import type { ClusterFacts, ReasonFacts } from '../facts.js'
import { memory } from '../live.js'
import { isWall } from '../navigation.js'
import { moment } from '../words.js'

const solvedMs = 60_000
const wallReasonsMax = 4

/** Each cause with its consequences, its whole remedy, and its first command to copy. Warnings come last; a resolved problem stays for a minute, greyed out. */
export function Reasons({ facts }: { facts: ClusterFacts }): JSX.Element {
  const { reasons, atMs } = facts
  const room = isWall.value ? wallReasonsMax : Infinity
  const solved = useSolved(facts).slice(0, Math.max(0, room - reasons.length))
  const sorted = reasons.toSorted((a, b) => Number(a.canWait) - Number(b.canWait))
  const problemCount = reasons.filter(({ isNote }) => isNote !== true).length
  const noteCount = reasons.length - problemCount
  const shown = chosen(sorted, room)
  /** Notes that follow each other share their remedy, which stands after the last of them. */
  const hasOwnHelp = ({ isNote, help }: ReasonFacts, at: number): boolean =>
    isNote !== true || shown[at + 1]?.help !== help
  return (
    <section class="first">
      <div class="head">
        <h2>Problems</h2>
        <span class="aside" data-v="reasons">
          {problemCount > room && `${room} of `}
          {problemCount === 0 && noteCount > 0 ? 'none' : problemCount}
          {noteCount > 0 && `, and ${noteCount} ${noteCount === 1 ? 'note' : 'notes'}`}
        </span>
      </div>
      <ol class="reasons" aria-live="polite">
        {shown.map((reason, at) => (
          <li key={reason.id} class={reason.canWait ? '' : 'now'}>
            <p>{reason.isNote === true ? `Note: ${reason.sentence}` : reason.sentence}</p>
            {!isWall.value &&
              reason.effects?.map((effect) => (
                <p key={effect} class="help">
                  {effect}
                </p>
              ))}
            {(!isWall.value || reason.command === null) && hasOwnHelp(reason, at) && (
              <p class="help">{withCode(reason.help)}</p>
            )}
            {reason.command !== null && hasOwnHelp(reason, at) && (
              <Command command={reason.command} on={reason.on ?? ''} />
            )}
          </li>
        ))}
        {solved.map((reason) => (
          <li key={`solved ${reason.id}`} class="over">
            <p class="waits">Resolved: {reason.sentence}</p>
          </li>
        ))}
        {reasons.length === 0 && solved.length === 0 && (
          <li class="none">
            <p>None since {moment(memory.value.calmSinceMs ?? atMs, atMs)}.</p>
          </li>
        )}
      </ol>
    </section>
  )
}

/** Where room is short, each urgent code gets a place first: many slow writes must not hide a node that is gone. */
function chosen(sorted: readonly ReasonFacts[], room: number): ReasonFacts[] {
  const firsts = sorted.filter(
    (reason) => !reason.canWait && sorted.find(({ code }) => code === reason.code) === reason,
  )
  const kept = new Set([...new Set([...firsts, ...sorted])].slice(0, room))
  return sorted.filter((reason) => kept.has(reason))
}

/** What stands between backticks is code. */
export const withCode = (text: string): (JSX.Element | string)[] =>
  text.split('`').map((part, at) => (at % 2 === 0 ? part : <code key={at}>{part}</code>))

/** Those of the last minute that are gone, as they were told last. */
function useSolved({ reasons, nodes, atMs }: ClusterFacts): ReasonFacts[] {
  const [past, setPast] = useState(new Map<string, { reason: ReasonFacts; seenMs: number }>())
  useEffect(() => {
    setPast((before) => {
      if (before.size + reasons.length === 0) return before
      const kept = [...before].filter(([, { seenMs }]) => atMs - seenMs < solvedMs)
      return new Map([
        ...kept,
        ...reasons.map((reason) => [reason.id, { reason, seenMs: atMs }] as const),
      ])
    })
  }, [atMs])
  // A node that does not answer has solved nothing.
  const silent = nodes.flatMap(({ node, silentSinceMs }) => (silentSinceMs === null ? [] : node))
  const present = new Set(reasons.map(({ id }) => id))
  const gone = [...past].filter(([id]) => !present.has(id))
  return gone.flatMap(([, { reason }]) => (silent.includes(reason.toldBy) ? [] : reason))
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
