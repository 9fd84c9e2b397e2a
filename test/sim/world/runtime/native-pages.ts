/** The real page store on simulated disks. The driver loads the simulator's addon as its extension. */
import { loadAddon } from '../../../../src/native/addon.js'
import type { NativeAddon } from '../../../../src/native/addon.js'
import { syncMs } from './node-fs.js'
import { inThreadPool, replace } from './replace.js'
import type { World } from './world.js'

type Call = (...given: unknown[]) => unknown

/** So little that most pages go to temporary files. */
const memoryBytes = 16 * 1024
/** So few that a crash can come at any point of a checkpoint. */
const stepBytes = 4 * 1024
const threadCalls = [
  'continueCheckpoint',
  'scan',
  'readView',
  'hashView',
  'write',
  'syncFileSystem',
]

let isPaged = false
let interruptAtMs = Infinity

/** How long the watchdog would let the current SQL go on. */
export const sqlTimeLeftMs = ({ scheduler }: World): number => interruptAtMs - scheduler.nowMs

/** Whether the connection that is being opened uses the page store. */
export const isConnectingPaged = (): boolean => isPaged

export function installNativePages(simulated: NativeAddon, addonFile: string): void {
  const { pages, sql, sqlite } = loadAddon()
  for (const [target, source] of [
    [pages, simulated.pages],
    [sqlite, simulated.sqlite],
  ] as const) {
    for (const [name, call] of Object.entries(source) as [string, Call][]) {
      replace(target, name, (world, ...given: unknown[]) =>
        threadCalls.includes(name) ? later(world, () => call(...given)) : call(...given),
      )
    }
  }
  replace(pages, 'newHost', () => simulated.pages.newHost(memoryBytes))
  replace(pages, 'continueCheckpoint', (world, store: object) =>
    later(world, () => simulated.pages.continueCheckpoint(store, stepBytes)),
  )
  replace(sqlite, 'extensionFile', () => addonFile)
  replace(sqlite, 'connect', (_world, library: object, store: object | null, open: Call) => {
    isPaged = store !== null
    try {
      return simulated.sqlite.connect(library, store, open)
    } finally {
      isPaged = false
    }
  })
  // SQL on a thread, and the watchdog, would follow real time.
  replace(sql, 'open', () => null)
  replace(sql, 'arm', ({ scheduler }, _connection: object, timeoutMs: number) => {
    interruptAtMs = scheduler.nowMs + timeoutMs
  })
  replace(sql, 'disarm', () => (interruptAtMs = Infinity))
}

/** The work is done now, and its result comes later. */
async function later(world: World, call: () => unknown): Promise<unknown> {
  const work = call()
  await Promise.allSettled([work])
  return inThreadPool(world, syncMs(world), () => work)
}
