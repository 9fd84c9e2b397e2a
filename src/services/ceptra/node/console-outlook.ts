/** The parts of the console's page that are about now: the rules beside their limits, and the watermark. */
import type { CellFacts, Mark, Picture, SectionFacts } from 'clustor/admin'
import { paneOf } from '../engine/panes.js'
import { recentPaneCount, recentPaneMs } from '../engine/recent-panes.js'
import { searchedLanesMax } from '../explain/limits.js'
import type { RuleStanding } from '../explain/limits.js'
import type { BundleStatus, PartitionView, Queries } from '../partition/queries.js'
import { failingRulesOf } from '../partition/rule-log.js'

type Outlook = ReturnType<Queries['outlook']>

/** Two seconds, by which the watermark follows the newest event. */
const openPaneCount = 8
const dayMs = 86_400_000

/** In UTC, like every time of the console. */
export const startOfDay = (atMs: number): number => atMs - (atMs % dayMs)

export const figure = (value: number): string =>
  value.toLocaleString('en-US', { maximumFractionDigits: 3 })

/** @param outlook of all partitions. */
export function ruleLimits(outlook: Outlook): SectionFacts {
  const all = outlook.flatMap(({ rules }) => rules)
  const isOneBundle = new Set(all.map(({ bundle }) => bundle)).size === 1
  const nameOf = ({ bundle, rule }: RuleStanding): string =>
    isOneBundle ? rule : `${bundle}/${rule}`
  const rows = [...new Map(all.map((each) => [nameOf(each), each]))].map(([name, rule]) => ({
    cells: [
      name,
      ...limitCells(all.filter((each) => nameOf(each) === name)),
      firedCell(rule, outlook),
    ],
  }))
  const isCut = all.some(({ lanes }) => lanes > searchedLanesMax)
  return {
    title: 'Rules',
    aside: `the value that is nearest to its limit${isCut ? `, of the first ${figure(searchedLanesMax)} lanes of a partition` : ''}`,
    table: { head: ['rule', 'nearest', 'now', '#value', '#limit', '#lanes', '#fired today'], rows },
    ...(rows.length === 0 && { command: 'ceptra define examples/quakes.yaml' }),
  }
}

/** The rules that cannot be evaluated in some partition; no section if there are none. */
export function failingRules(views: readonly PartitionView[]): SectionFacts[] {
  const failing = new Map(views.flatMap((view) => [...failingRulesOf(view)]))
  if (failing.size === 0) return []
  const items = [...failing.values()].map((text) => ({ says: { text, isWrong: true } }))
  return [{ title: 'Failing rules', items, command: 'ceptra status' }]
}

function firedCell({ bundle, rule }: RuleStanding, outlook: Outlook): string {
  const parts = outlook.flatMap((each) => (each.bundle === bundle ? each.fired : []))
  const total = figure(parts.reduce((sum, { byRule }) => sum + (byRule.get(rule) ?? 0), 0))
  return parts.every(({ isComplete }) => isComplete) ? total : `≥ ${total}`
}

function limitCells(parts: readonly RuleStanding[]): CellFacts[] {
  const lanes = figure(parts.reduce((sum, each) => sum + each.lanes, 0))
  const [nearest] = parts.flatMap((each) => each.nearest ?? []).sort((a, b) => b.share - a.share)
  if (nearest === undefined) return ['–', '', '–', '–', lanes]
  const { lane, query, share, value, limit } = nearest
  const text = `${query} is ${figure(value)}, its limit ${figure(limit)}`
  return [lane, { share, text }, figure(value), figure(limit), lanes]
}

export function watermarkOf(bundle: BundleStatus, outlook: Outlook): SectionFacts {
  const { name, version, watermark, late, errors, overflows } = bundle
  const title = `Watermark of ${name}`
  if (watermark === null) return { title, note: 'No events evaluated yet.' }
  const behindMs = Date.now() - watermark
  const panes = outlook.flatMap((each) => (each.bundle === name ? each.panes : []))
  return {
    title,
    aside: `events in ${recentPaneMs} ms`,
    picture: drawPanes(panes, watermark),
    facts: [
      [
        'behind the clock',
        behindMs < 2 * dayMs
          ? `${(behindMs / 1_000).toFixed(1)} s`
          : `${figure(Math.round(behindMs / dayMs))} days`,
      ],
      ['samples that came too late', figure(late)],
      ['samples without a lane', { text: figure(overflows), isWrong: overflows > 0 }],
      ['expressions without a value', figure(errors)],
      ['version of the rules', String(version)],
    ],
  }
}

function drawPanes(panes: Outlook[number]['panes'], watermark: number): Picture {
  const firstOpen = paneOf(watermark, recentPaneMs)
  const to = firstOpen + openPaneCount + 1
  const from = to - recentPaneCount
  const counts = new Map<number, number>()
  for (const { pane, count } of panes) {
    if (pane >= from && pane < to) counts.set(pane, (counts.get(pane) ?? 0) + count)
  }
  const top = Math.max(...counts.values())
  const marks = [...counts].map(([pane, count]): Mark => ({
    kind: pane < firstOpen ? 'pane' : 'pane open',
    from: pane,
    to: pane + 0.8,
    height: count / top,
  }))
  return {
    from,
    to,
    ticks: [from, (from + to) / 2, to].map((at) => ({
      at,
      label: new Date(at * recentPaneMs).toISOString().slice(11, 19),
    })),
    tracks: [{ name: '', note: '', marks }],
    messages: [],
    line: { at: firstOpen, says: 'watermark' },
  }
}
