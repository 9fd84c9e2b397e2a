import type { Mark, Message as Way, PageFacts, Picture, SectionFacts } from 'clustor/admin'
import { shellWord } from 'clustor/service'
import type { Host } from '../host/host.js'
import { ConsoleQueues } from './console-queues.js'
import { stepOf } from './timeline.js'
import type { Step } from './timeline.js'
import { timeOf } from './trace-store.js'
import type { Traced } from './trace-store.js'

/** Conversations of that time can be chosen. */
const recentMs = 30 * 60_000
/** The page is asked for every two seconds, and the trace of a busy hour has gigabytes. */
const lastBytes = 1024 * 1024
const conversationsMax = 12
/** A picture of more messages shows nothing; the table has them all. */
const drawnMax = 9
const rowsMax = 50
const cellCharactersMax = 36
const titleCharactersMax = 60
/** So many tell the conversations of half an hour from each other. */
const idCharacters = 8

export function addConsolePage(host: Host): void {
  const queues = new ConsoleQueues()
  host.node.pages.add({ name: 'caxton', key: 'x' }, (about) => consolePage(host, queues, about))
}

/** What the console of a node says about agents: one conversation over time, and who has how much to do.
 *  @param about the id of a conversation; the newest one when it is empty. */
async function consolePage(host: Host, queues: ConsoleQueues, about: string): Promise<PageFacts> {
  const recent = new Map<string, Traced[]>()
  for await (const event of host.trace.read({ since: Date.now() - recentMs, lastBytes })) {
    const { conversation_id: id } = event.message
    const events = recent.get(id) ?? []
    events.push(event)
    recent.set(id, events)
  }
  const newest = [...recent].slice(-conversationsMax).toReversed()
  const [id, events = []] = [...recent].find(([each]) => each === about) ?? newest[0] ?? []
  const steps = events.toSorted((a, b) => timeOf(a) - timeOf(b)).map(stepOf)
  return {
    state: stateOf(host),
    note:
      id === undefined ? 'Nobody has talked for half an hour.' : 'Each message takes effect once.',
    ...(id === undefined ? {} : { wide: [pictured(id, steps)], broad: [messages(id, steps)] }),
    narrow: [
      queues.show([...host.machine.residents.values()], Date.now()),
      homes(host),
      conversations(newest, id),
    ],
  }
}

function stateOf(host: Host): string {
  const all = host.machine.agents()
  const running = all.filter(
    ({ wanted, node, brokenUntil }) =>
      wanted === 'running' && node !== null && brokenUntil <= Date.now(),
  )
  const { size } = new Set(running.map(({ node }) => node))
  const many = running.length < all.length ? `${running.length} of ${all.length}` : all.length
  return `${many} ${many === 1 ? 'agent runs' : 'agents run'} on ${size} ${size === 1 ? 'node' : 'nodes'}.`
}

function pictured(id: string, steps: readonly Step[]): SectionFacts {
  const drawn = steps.slice(-drawnMax)
  return {
    title: `Conversation ${idOf(id)}: “${shortOf(steps[0])}”`,
    aside: `${drawn.length < steps.length ? `the last ${drawn.length}, ` : ''}in order; each message gets the same room`,
    picture: draw(drawn),
  }
}

/** A row for each agent, in the order in which they come in; a box for each turn. */
function draw(steps: readonly Step[]): Picture {
  const names = [...new Set(steps.map(({ to }) => to))]
  const rowOf = (name: string): number => names.indexOf(name)
  const marksOf = (name: string): Mark[] =>
    steps.flatMap(({ to, outcome, ...said }, at) =>
      to === name
        ? [
            {
              kind: hasFailed(outcome) ? 'slow' : 'done',
              from: at,
              to: at + 0.85,
              text: shortOf(said),
            },
          ]
        : [],
    )
  const waitOf = (name: string): Mark => ({
    kind: 'pencil',
    from: steps.findIndex(({ to }) => to === name),
    to: steps.findLastIndex(({ to }) => to === name),
  })
  const ways = steps.flatMap(({ from, to }, at): Way[] => {
    const sent = steps.findLastIndex((each, before) => before < at && each.to === from)
    if (sent === -1) return []
    const start = { at: sent + 0.85, track: rowOf(from) }
    return [{ from: start, to: { at, track: rowOf(to) }, isLost: false }]
  })
  const homes = (name: string): string =>
    [...new Set(steps.flatMap(({ to, node }) => (to === name && node !== null ? node : [])))].join(
      ', then ',
    )
  const hold = steps.filter(({ outcome }) => !hasFailed(outcome)).length
  return {
    from: 0,
    to: steps.length + 0.5,
    ticks: steps.map(({ time }, at) => ({
      at,
      label: time.slice(at === 0 && steps.length < drawnMax / 2 ? 11 : 17, 22),
    })),
    tracks: names.map((name) => ({
      name,
      note: homes(name),
      marks: [waitOf(name), ...marksOf(name)],
    })),
    messages: ways,
    line: { at: steps.length - 0.15, says: `${hold} of ${steps.length} took effect, each once` },
  }
}

function messages(id: string, steps: readonly Step[]): SectionFacts {
  return {
    title: 'Its messages',
    aside: `${steps.length}`,
    table: {
      head: ['time', 'from', 'to', 'says', '#ms', 'outcome'],
      rows: steps.slice(-rowsMax).map((step) => ({
        cells: [
          step.time.slice(11, 23),
          step.from,
          step.to,
          cut(shortOf(step), cellCharactersMax),
          step.latency_ms?.toFixed(1) ?? '–',
          { text: step.outcome, isWrong: hasFailed(step.outcome) },
        ],
      })),
    },
    command: `caxton trace --conversation-id ${shellWord(id)}`,
  }
}

function conversations(
  newest: readonly (readonly [string, readonly Traced[]])[],
  current: string | undefined,
): SectionFacts {
  const rows = newest.map(([id, events]) => ({
    isCurrent: id === current,
    cells: [{ text: idOf(id), about: id }, String(events.length)],
  }))
  return { title: 'Conversations', table: { head: ['the newest', '#messages'], rows } }
}

function homes(host: Host): SectionFacts {
  const agents = host.machine.agents()
  const facts = host
    .nodes()
    .map(
      ({ id }) =>
        [id, agents.flatMap(({ name, node }) => (node === id ? name : [])).join(', ')] as const,
    )
  return { title: 'Agents by node', facts }
}

/** What a message says, where there is little room: an object says least. */
const shortOf = (step: Pick<Step, 'content' | 'performative'> | undefined): string =>
  step === undefined || /^[[{]/.test(step.content)
    ? (step?.performative ?? '')
    : cut(step.content.split('\n')[0] ?? '', titleCharactersMax)

const cut = (text: string, charactersMax: number): string =>
  text.length > charactersMax ? `${text.slice(0, charactersMax)}…` : text

const idOf = (id: string): string => id.slice(0, idCharacters)

const hasFailed = (outcome: string): boolean => /^(failed|dead letter)/.test(outcome)
