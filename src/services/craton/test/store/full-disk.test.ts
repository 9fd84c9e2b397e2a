import { spawnSync } from 'node:child_process'
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  statfsSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { ExecutionContext } from 'ava'
import type { Command } from '../../core/command.js'
import { keys } from '../../core/state.js'
import { EventLog } from '../../store/event-log.js'
import { verifyLog } from '../../store/verify.js'
import { testAsRoot } from './as-root.js'
import { append, entries, founding } from './commands.js'

/** Every fifth append ends a segment. */
const commands: Command[] = [
  founding,
  ...Array.from({ length: 60 }, (_, order) =>
    append(['a', `b${order}`], order % 5 === 4 ? { seal: Math.floor(order / 5) } : {}),
  ),
]
const early = 7
const pageBytes = 4096

const open = (directory: string): Promise<EventLog> =>
  EventLog.open({
    directory,
    checkpointInterval: 1_000_000,
    checkpointMs: 1_000_000,
    freeBytesMin: 0,
    fetchSegment: () => {
      throw new Error('nothing is fetched here')
    },
  })

/** Tests delete nothing on this disk. A process that another worker is starting holds every open file for a moment, and would free
 *  the space of a deleted one at any time. */
function mountDisk(t: ExecutionContext): string {
  const disk = mkdtempSync(path.join(tmpdir(), 'craton-disk-'))
  const { status } = spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=4m', 'craton', disk])
  t.teardown(() => {
    if (status === 0) spawnSync('umount', ['--lazy', disk])
    rmSync(disk, { recursive: true, force: true })
  })
  t.is(status, 0)
  return disk
}

/** Opens what a process that is killed now would leave. */
async function openCopy(t: ExecutionContext, directory: string): Promise<EventLog> {
  const copy = mkdtempSync(path.join(tmpdir(), 'craton-left-'))
  t.teardown(() => {
    rmSync(copy, { recursive: true, force: true })
  })
  cpSync(directory, copy, { recursive: true })
  return open(copy)
}

/** What a node does once a log that has failed has space again. */
async function reopen(failed: EventLog, directory: string): Promise<EventLog> {
  await failed.close()
  const log = await open(directory)
  await log.apply(entries(commands))
  return log
}

testAsRoot(
  'a disk that is full at any moment of sealing a segment stops no read, and loses nothing',
  async (t) => {
    const disk = mountDisk(t)
    const faults = new Set<string>()
    for (let pages = 0; pages < 24; pages += 2) {
      const directory = path.join(disk, String(pages))
      mkdirSync(directory)
      let log = await open(directory)
      await log.apply(entries(commands.slice(0, early)))
      await log.flush()

      const filler = path.join(disk, 'filler')
      writeFileSync(filler, Buffer.alloc((statfsSync(disk).bavail - pages) * pageBytes))
      await log.apply(entries(commands.slice(early), early + 1))
      t.is(log.read(119, 1)[0]?.position, 119)
      await log.flush().catch((error: unknown) => {
        t.like(error, { code: 'disk_full' })
        faults.add(log.disk.hasFailed ? 'the state' : 'the records')
      })
      t.is(log.read(119, 1)[0]?.position, 119)
      const killed = await openCopy(t, directory)
      await killed.apply(entries(commands))
      t.deepEqual(killed.root(), log.root())
      await killed.close()

      truncateSync(filler)
      if (log.disk.hasFailed) log = await reopen(log, directory)
      await log.flush()
      t.is(log.disk.refusal, null)
      await log.apply(entries([append(['later'])], commands.length + 1))
      await log.flush()
      const again = await openCopy(t, directory)
      t.is(Number(again.durableIndex()), commands.length + 1)
      t.truthy(again.state.get(keys.head(1, 'later')))
      t.truthy(again.state.get(keys.head(1, 'b59')))
      t.deepEqual([again.root(), again.end], [log.root(), log.end])
      await again.close()
      await log.close()
      t.like(verifyLog(directory), { ok: true, positions: 121 })
    }
    t.deepEqual([...faults].toSorted(), ['the records', 'the state'])
  },
)
