import { bridge, install } from './install.js'

/** After its handler has returned, a turn still waits for timeouts up to this long. */
const awaitedMsMax = 10_000
const delayMsMax = 2 ** 31 - 1

interface Timer {
  readonly ms: number
  readonly task: () => void
  /** A deadline only ends other work, so it is no loss when its turn ends first. */
  readonly kind: 'timeout' | 'interval' | 'deadline'
  dueAt?: number
  cancel?: () => void
}

/** In the order in which they were started. */
const timers = new Map<number, Timer>()
let count = 0

/** A timer is a step of the turn's journal: a rerun sees it fire between the same answers, without waiting again. */
export function startTimer(kind: Timer['kind'], delay: unknown, task: () => void): number {
  const id = ++count
  const ms = Math.min(Math.max(Math.ceil(Number(delay)) || 0, 0), delayMsMax)
  if (bridge.isInTurn()) schedule(id, { kind, ms, task })
  else report('a timer that is started while the module loads never fires')
  return id
}

function schedule(id: number, timer: Timer): void {
  const { ms, kind } = timer
  timers.set(id, timer)
  timer.dueAt = Date.now() + ms
  if (ms === 0 && kind === 'timeout' && bridge.defer(() => fire(id))) return
  timer.cancel = bridge.call(
    { op: 'sleep', ms },
    {
      resolve: () => fireInOrder(id, ms),
      reject: (error) => {
        throw error
      },
      isOptional: () => kind !== 'timeout' || ms > awaitedMsMax,
    },
  )
}

/** Timers that were started earlier and are no longer come first, whichever answer was committed first. */
function fireInOrder(id: number, ms: number): void {
  for (const [other, timer] of [...timers]) {
    if (timer.ms <= ms) fire(other)
    if (other === id) return
  }
}

function fire(id: number): void {
  const timer = timers.get(id)
  if (timer === undefined) return
  clear(id)
  bridge.host({ op: 'advance', to: timer.dueAt ?? 0 })
  if (timer.kind === 'interval') schedule(id, timer)
  timer.task()
}

function clear(id: unknown): void {
  timers.get(Number(id))?.cancel?.()
  timers.delete(Number(id))
}

const report = (what: string): unknown =>
  bridge.host({ op: 'log', text: `${what}; use ctx.after for later work` })

bridge.onTurnEnd(() => {
  for (const { kind, ms } of timers.values())
    if (kind !== 'deadline') report(`the turn ended and cancelled a pending ${kind} of ${ms} ms`)
  timers.clear()
})

const starter =
  (kind: Timer['kind']) =>
  (task: (...values: unknown[]) => void, delay: unknown, ...values: unknown[]): number => {
    if (typeof task !== 'function') throw new TypeError("a timer's callback must be a function")
    return startTimer(kind, delay, () => task(...values))
  }

install({
  setTimeout: starter('timeout'),
  setInterval: starter('interval'),
  clearTimeout: clear,
  clearInterval: clear,
})
