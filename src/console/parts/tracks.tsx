import type { JSX } from 'preact'
import type { Mark, Message, Picture } from '../picture.js'

/** A write is drawn a hundred times slower than it was, but nobody waits for the picture. */
const drawnMsMax = 1_500

/** The one picture of the console: dashes are under way, ink is done, and behind the line it holds for good. */
export function Tracks({ picture, kind = '' }: { picture: Picture; kind?: string }): JSX.Element {
  const { from, to, ticks, tracks, messages, line } = picture
  const x = (at: number): string => `${(((at - from) / (to - from)) * 100).toFixed(2)}%`
  const y = (track: number): string => `${(((track + 0.5) / tracks.length) * 100).toFixed(2)}%`
  return (
    <figure
      class={`tracks ${kind}`}
      style={{ '--rows': tracks.length, '--ticks': ticks.length }}
      role="img"
      aria-label={inWords(picture)}
    >
      <ol class="who">
        {tracks.map(({ name, note }, at) => (
          <li key={at} title={name}>
            <b>{name}</b>
            <small class={note.startsWith('✕') ? 'bad' : ''}>{note}</small>
          </li>
        ))}
      </ol>
      <div class="field" style={{ '--slow': `${Math.min(to * 100, drawnMsMax)}ms` }}>
        <svg>{messages.map((message, at) => drawMessage(message, at, { x, y }))}</svg>
        {tracks.flatMap(({ marks }, track) =>
          marks.map((mark, at) => drawMark(mark, { track, at, x })),
        )}
        {line !== null && (
          <b
            class={`line ${(line.at - from) / (to - from) > 0.5 ? 'end' : ''}`}
            style={{ left: x(line.at), '--at': x(line.at) }}
          >
            <span data-v="line">{line.says}</span>
          </b>
        )}
      </div>
      <ol class="axis" data-v="axis">
        {ticks.map(({ at, label }) => (
          <li key={at} style={{ left: x(at) }}>
            {label}
          </li>
        ))}
      </ol>
    </figure>
  )
}

type Place = (value: number) => string

function drawMessage(message: Message, key: number, { x, y }: { x: Place; y: Place }): JSX.Element {
  const { from, to, isLost } = message
  return (
    <line
      key={key}
      class={isLost ? 'lost' : ''}
      x1={x(from.at)}
      y1={y(from.track)}
      x2={x(to.at)}
      y2={y(to.track)}
    />
  )
}

function drawMark(
  { kind, from, to, text, height }: Mark,
  { track, at, x }: { track: number; at: number; x: Place },
): JSX.Element {
  const width = to === null ? {} : { width: `calc(${x(to)} - ${x(from)})` }
  const isBox = kind === 'work' || kind === 'slow' || kind === 'done'
  return (
    <i
      key={`${String(track)}-${String(at)}`}
      class={kind}
      style={{ '--r': track, '--height': height, left: x(from), ...width }}
      title={isBox ? text : undefined}
      data-v={text === undefined ? undefined : 'mark'}
    >
      {isBox && text !== undefined ? <span>{text}</span> : text}
    </i>
  )
}

const inWords = ({ line, tracks }: Picture): string =>
  [
    line?.says,
    ...tracks.map(({ name, note, marks }) => {
      const said = marks.flatMap(({ text }) => text ?? [])
      return `${name} ${note}: ${said.join(', ')}`
    }),
  ]
    .filter(Boolean)
    .join('; ')
