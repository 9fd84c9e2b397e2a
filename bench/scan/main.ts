/** What reading a large `memory()` state costs, compared with plain data: `npm run bench:scan -- [ROWS]`. */
import { Fingerprint } from '../../src/machine/codec/fingerprint.js'
import { MemoryStore } from '../../src/machine/memory/store.js'
import { newestRules } from '../../src/machine/storage/rules.js'

interface Order {
  readonly id: number
  readonly customer: string
  readonly total: number
  readonly paid: boolean
}

interface State {
  readonly map: Map<number, Order>
  readonly list: Order[]
}

const rowCount = Number(process.argv[2] ?? 1_000_000)
const batchRows = 1_000
const runs = 7

const scans: Readonly<Record<string, (state: State) => number>> = {
  'count in a Map': ({ map }) => {
    let count = 0
    for (const order of map.values()) if (!order.paid) count += 1
    return count
  },
  'filter an array': ({ list }) => list.filter((order) => order.total === 0).length,
}

const store = new MemoryStore()
const context = { now: 0, random: Math.random }
const command = (run: (state: State) => unknown): unknown =>
  store.write((view) => run(view as State), {
    context,
    fingerprint: new Fingerprint(),
    rules: newestRules,
  })

function addRows({ map, list }: State, from: number): void {
  for (let id = from; id < from + batchRows; id++) {
    const order = { id, customer: `customer-${id}`, total: id % 97, paid: false }
    map.set(id, order)
    list.push(order)
  }
}

function medianCpuMs(run: () => unknown): number {
  const times = Array.from({ length: runs }, () => {
    const before = process.cpuUsage()
    run()
    const { user, system } = process.cpuUsage(before)
    return (user + system) / 1_000
  })
  return times.sort((a, b) => a - b)[runs >> 1] ?? 0
}

function heapBytes(): number {
  globalThis.gc?.()
  return process.memoryUsage().heapUsed
}

const plain: State = { map: new Map(), list: [] }
store.state = structuredClone(plain)
for (let from = 0; from < rowCount; from += batchRows) addRows(plain, from)
for (let from = 0; from < rowCount; from += batchRows) command((state) => addRows(state, from))

for (const [name, scan] of Object.entries(scans)) {
  const before = heapBytes()
  const plainMs = medianCpuMs(() => scan(plain))
  const queryMs = medianCpuMs(() => store.read((view) => scan(view as State)))
  const commandMs = medianCpuMs(() => command(scan))
  const retained = command((state) => {
    scan(state)
    return Math.max(0, Math.round((heapBytes() - before) / rowCount))
  })
  const cost = (ms: number): string => `${ms.toFixed(0)} ms (${(ms / plainMs).toFixed(1)} x)`
  process.stdout.write(
    `${name}: plain ${plainMs.toFixed(0)} ms, query ${cost(queryMs)}, command ${cost(commandMs)}, ${String(retained)} bytes retained per row\n`,
  )
}
