/** The real C++ log on simulated disks. Events of the world take the place of its threads. */
import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'

import { loadAddon } from '../../../../src/native/addon.js'
import type { NativeAddon, NativeLog } from '../../../../src/native/addon.js'
import { packageRoot } from '../../../../src/native/package-files.js'
import { callOnPool } from '../../../../src/snapshot/backup/file-calls.js'
import type { PumpedLog } from '../../../support/simulated-machine.js'
import { installNativePages } from './native-pages.js'
import { nativeSystem } from './native-system.js'
import { syncMs } from './node-fs.js'
import { inThreadPool, replace } from './replace.js'
import type { World } from './world.js'

type Call = (...given: unknown[]) => Promise<unknown>

/** Built by scripts/build-world.mjs. Its promises are settled when they are returned. */
interface WorldAddon extends NativeAddon {
  setSystem(system: typeof nativeSystem): void
  setClock(nanoseconds: number): void
}

const addonFile = `${packageRoot}/build/clustor_world.node`
if (!existsSync(addonFile))
  throw new Error(`${addonFile} is missing; run node scripts/build-world.mjs`)
const simulated = createRequire(import.meta.url)(addonFile) as WorldAddon

/** The addon does not report when it closes a file, so an open log counts as its lock, its ledger and a segment. */
const filesOfLog = ['lock of a log', 'ledger', 'segment']

const offlineCalls = [
  'verifyDirectory',
  'proveDirectory',
  'dumpDirectory',
  'rewriteDirectory',
  'salvageDirectory',
] as const

export function installNativeLog(): void {
  simulated.setSystem(nativeSystem)
  installNativePages(simulated, addonFile)
  const addon = loadAddon()
  replace(addon, 'openProgress', () => simulated.openProgress())
  replace(addon, 'callFiles', (_, ...given: Parameters<typeof callOnPool>) => ({
    result: callOnPool(...given),
    release: () => undefined,
  }))
  for (const name of offlineCalls) {
    replace(addon, name, (world, ...given: unknown[]) =>
      delayed(world, (simulated[name] as Call)(...given)),
    )
  }
  replace(addon, 'openLog', async (world, ...given: Parameters<NativeAddon['openLog']>) => {
    setClock(world)
    const opened = await simulated.openLog(...given)
    drive(world, opened.log as PumpedLog)
    return inThreadPool(world, syncMs(world), () => opened)
  })
}

const setClock = ({ scheduler }: World): void => simulated.setClock(1 + scheduler.nowMs * 1e6)

/** The addon copies its arguments at once, and keys are erased afterwards. So the work is done now, and its result comes later. */
async function delayed(world: World, work: Promise<unknown>): Promise<unknown> {
  await Promise.allSettled([work])
  return inThreadPool(world, syncMs(world), () => work)
}

/** Commits what is submitted after the time that a sync takes, and releases the log when its process ends. */
function drive(world: World, log: PumpedLog): void {
  const process = world.current
  const disk = process.machine.logDisk ?? process.machine.disk
  const close = log.close.bind(log)
  const release = process.hold(...filesOfLog)
  let state: 'idle' | 'busy' | 'closed' = 'idle'
  const wake = (): void => {
    if (state !== 'idle') return
    state = 'busy'
    world.scheduler.after(syncMs(world), process, () => disk.whenResponsive(commit))
  }
  const commit = (): void => {
    if (state === 'closed') return
    state = 'idle'
    setClock(world)
    if (log.pump(true)) wake()
  }
  const closeOnce = (): Promise<void> => {
    if (state === 'closed') return Promise.resolve()
    state = 'closed'
    forgetExit()
    release()
    return close()
  }
  // The calls of an ended process fail, so this writes nothing.
  const forgetExit = process.onExit(() => {
    closeOnce().catch(() => undefined)
  })
  const wrap = (name: keyof NativeLog, wrapper: (call: Call, given: unknown[]) => unknown) => {
    const call = (Reflect.get(log, name) as Call).bind(log)
    Object.defineProperty(log, name, { value: (...given: unknown[]) => wrapper(call, given) })
  }
  for (const name of ['submit', 'append', 'appendPayloads'] as const) {
    wrap(name, (call, given) => (wake(), setClock(world), call(...given)))
  }
  for (const name of [
    'read',
    'truncatePrefix',
    'releaseUnused',
    'setKeys',
    'prove',
    'merkleRoot',
  ] as const) {
    wrap(name, (call, given) => (wake(), delayed(world, call(...given))))
  }
  wrap('close', () => inThreadPool(world, syncMs(world), closeOnce))
  wake()
}
