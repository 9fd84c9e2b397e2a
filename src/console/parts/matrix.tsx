import type { JSX } from 'preact'
import type { MemberState, MemberView, PartitionView } from '../cluster.js'
import { isIll, nodeFigures, partitionCount } from '../cluster.js'
import type { ClusterFacts, NodeFacts } from '../facts.js'
import { isWall } from '../navigation.js'
import { milliseconds } from '../words.js'

const pageRowsMax = 50
const wallRowsMax = 16
const classes: Record<MemberState, string> = {
  leads: 'leads',
  votes: '',
  learns: 'learns',
  behind: 'behind',
  gone: 'gone',
  refuses: 'gone',
  slow: 'ill',
}

/** Partitions by nodes: a block leads and says how much, a line is in step, dashes are not. */
export function Matrix({
  facts,
  partitions,
}: {
  facts: ClusterFacts
  partitions: PartitionView[]
}): JSX.Element {
  const shown = mostTelling(partitions)
  const more = partitionCount(facts, partitions) - shown.length
  return (
    <table class="matrix">
      <thead>
        <tr>
          <th scope="col">
            <br />
            partition
          </th>
          {facts.nodes.map((node) => (
            <th scope="col" key={node.node}>
              <b>{node.node}</b>
              <br />
              {noteOf(node)}
            </th>
          ))}
          <th class="more n" scope="col">
            p50
            <br />
            ms
          </th>
          <th class="more n" scope="col">
            p99
            <br />
            ms
          </th>
        </tr>
      </thead>
      <tbody>{shown.map(row)}</tbody>
      <tfoot>
        {more > 0 && (
          <tr>
            <th scope="row" colSpan={2}>
              and {more} more
            </th>
          </tr>
        )}
        {nodeFigures(facts).map(({ label, values }) => (
          <tr key={label}>
            <th scope="row">{label}</th>
            {values.map((value, at) => (
              <td class="n" key={at} data-v={label}>
                {value}
              </td>
            ))}
            <td class="more" />
            <td class="more" />
          </tr>
        ))}
      </tfoot>
    </table>
  )
}

function noteOf({ silentSinceMs, state = 'active', zone = '' }: NodeFacts): JSX.Element | string {
  if (silentSinceMs !== null) return <span class="bad">no answer</span>
  if (state !== 'active') return state
  return zone === '' ? 'up' : `zone ${zone}`
}

function row({ name, leader, members }: PartitionView): JSX.Element {
  const write = leader?.stages?.write
  return (
    <tr key={name}>
      <th scope="row">
        <a href={`#/partition/${name}`}>{name}</a>
      </th>
      {members.map((member, at) => (
        <td key={at}>{member === null ? null : cell(member)}</td>
      ))}
      <td class="more n" data-v="p50">
        {write === undefined ? '–' : milliseconds(write.medianMs)}
      </td>
      <td class="more n" data-v="p99">
        {write === undefined ? '–' : milliseconds(write.p99Ms)}
      </td>
    </tr>
  )
}

const cell = ({ state, seen, said }: MemberView): JSX.Element => (
  <span class={`cell ${classes[state]}`} title={said} data-v="cell">
    <span>{seen}</span>
    <span class="hidden">{said}</span>
  </span>
)

/** Of very many: those with a reason to look at them, then the busiest. */
function mostTelling(partitions: PartitionView[]): PartitionView[] {
  const rowsMax = isWall.value ? wallRowsMax : pageRowsMax
  if (partitions.length <= rowsMax) return partitions
  const weight = (view: PartitionView): number =>
    (view.obstacle === null ? 0 : 1e13) +
    (isIll(view) ? 1e12 : 0) +
    (view.leader?.writesPerSecond ?? 0)
  const chosen = new Set(partitions.toSorted((a, b) => weight(b) - weight(a)).slice(0, rowsMax))
  return partitions.filter((view) => chosen.has(view))
}
