import { useSignal } from '@preact/signals'
import type { ComponentChildren, JSX } from 'preact'
import type { ItemFacts, SectionFacts } from '../page-facts.js'
import { Command } from './reasons.js'
import { Cell, Table } from './table.js'
import { Tracks } from './tracks.js'

/** A part of a page, drawn from plain data.
 *  @param page whose links lead to itself, about something else.
 *  @param children the proof and the query box, whose code only the pages of products load. */
export function Section({
  section,
  page = '',
  children,
}: {
  section: SectionFacts
  page?: string
  children?: ComponentChildren
}): JSX.Element {
  const { title, aside, note, picture, items, text, table, facts, command } = section
  const wanted = useSignal('')
  return (
    <section>
      <div class="head">
        <h2>{title}</h2>
        {aside !== undefined && (
          <span class="aside" data-v="aside">
            {aside}
          </span>
        )}
        {table?.isFiltered && (
          <input
            class="filter"
            type="search"
            aria-label={`Filter ${title}`}
            placeholder="filter"
            value={wanted.value}
            onInput={({ currentTarget }) => {
              wanted.value = currentTarget.value
            }}
          />
        )}
      </div>
      {note !== undefined && <p class="waits">{note}</p>}
      {picture && (
        <div class="scroll">
          <Tracks
            picture={picture}
            kind={picture.tracks.some(({ name }) => name !== '') ? 'wide' : 'bare'}
          />
        </div>
      )}
      {items && (
        <ol class="reasons">
          {items.map((item, at) => (
            <Item key={at} item={item} page={page} />
          ))}
        </ol>
      )}
      {text !== undefined && <pre class="event">{text}</pre>}
      {children}
      {table && <Table table={table} page={page} wanted={wanted.value} />}
      {facts && (
        <dl class="facts">
          {facts.map(([name, value]) => (
            <>
              <dt key={name}>{name}</dt>
              <dd data-v="fact">
                <Cell cell={value} page={page} />
              </dd>
            </>
          ))}
        </dl>
      )}
      {command !== undefined && <Command command={command} />}
    </section>
  )
}

const Item = ({ item, page }: { item: ItemFacts; page: string }): JSX.Element => (
  <li class={item.isOver ? 'over' : 'now'} aria-current={item.isCurrent ? 'true' : undefined}>
    <p>
      <Cell cell={item.says} page={page} />
      {item.note !== undefined && <small>{item.note}</small>}
    </p>
    {item.command !== undefined && <Command command={item.command} />}
  </li>
)
