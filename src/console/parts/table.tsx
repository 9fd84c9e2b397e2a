import type { JSX } from 'preact'
import type { CellFacts, GaugeFacts, TableFacts } from '../page-facts.js'

interface TableProperties {
  readonly table: TableFacts
  readonly page: string
  /** Only rows with this text are shown. */
  readonly wanted?: string
}

export function Table({ table, page, wanted = '' }: TableProperties): JSX.Element {
  const { head, rows } = table
  const kindOf = (at: number): string => (head[at]?.startsWith('#') ? 'n' : '')
  const shown = rows.filter(({ cells }) => cells.some((cell) => textOf(cell).includes(wanted)))
  return (
    <div class="scroll">
      <table>
        <thead>
          <tr>
            {head.map((name, at) => (
              <th key={at} class={kindOf(at)}>
                {name.replace(/^#/, '')}
              </th>
            ))}
          </tr>
        </thead>
        <tbody data-v="rows">
          {shown.map(({ cells, isCurrent }, row) => (
            <tr key={row} aria-current={isCurrent ? 'true' : undefined}>
              {cells.map((cell, at) => (
                <td key={at} class={kindOf(at)}>
                  <Cell cell={cell} page={page} />
                </td>
              ))}
            </tr>
          ))}
          {shown.length === 0 && (
            <tr>
              <td class="waits" colSpan={head.length}>
                None.
              </td>
            </tr>
          )}
        </tbody>
      </table>
    </div>
  )
}

export function Cell({ cell, page }: { cell: CellFacts; page: string }): JSX.Element {
  if (typeof cell === 'string') return <>{cell}</>
  if ('share' in cell) return <Gauge {...cell} />
  const { text, about, isWrong, wraps, detail } = cell
  if (about !== undefined) return <a href={`#/${page}/${encodeURIComponent(about)}`}>{text}</a>
  const classes = `${isWrong ? 'bad' : ''} ${wraps ? 'wraps' : ''}`.trim()
  return (
    <span class={classes}>
      {isWrong ? `✕ ${text}` : text}
      {detail && (
        <small class={detail.isWrong ? 'detail bad' : 'detail'}>
          {detail.isWrong ? `✕ ${detail.text}` : detail.text}
        </small>
      )}
    </span>
  )
}

const Gauge = ({ share, text }: GaugeFacts): JSX.Element => (
  <i
    class={share < 1 ? 'gauge' : 'gauge over'}
    role="img"
    title={text}
    style={{ '--at': `clamp(0%, ${share * 100}%, 100%)` }}
  />
)

const textOf = (cell: CellFacts): string => (typeof cell === 'string' ? cell : cell.text)
