import { appendFile, mkdtemp, readFile, rm, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { ExecutionContext } from 'ava'
import test from 'ava'
import type { Command } from '../../core/command.js'
import { textHash } from '../../core/record.js'
import { EventLog } from '../../store/event-log.js'
import type { ReadCopies } from '../../store/repair.js'
import { repairLog } from '../../store/repair.js'
import { verifyLog } from '../../store/verify.js'
import { append, entries, founding } from './commands.js'

/** Four segments of ten records, and five records in the current one. */
const commands: Command[] = [
  founding,
  ...Array.from({ length: 45 }, (_, order) =>
    append([`s${order % 7}`], order % 10 === 9 ? { seal: Math.floor(order / 10) } : {}),
  ),
]

async function openLog(t: ExecutionContext): Promise<{ log: EventLog; directory: string }> {
  const directory = await mkdtemp(path.join(tmpdir(), 'craton-repair-'))
  const log = await EventLog.open({
    directory,
    checkpointInterval: 1_000_000,
    checkpointMs: 1_000_000,
    fetchSegment: () => {
      throw new Error('nothing is fetched here')
    },
  })
  t.teardown(async () => {
    await log.close()
    await rm(directory, { recursive: true, force: true })
  })
  await log.apply(entries(commands))
  await log.flush()
  return { log, directory }
}

const copiesOf = (...logs: readonly EventLog[]): ReadCopies =>
  async function* (segment, from, to) {
    for (const log of logs)
      yield await Promise.resolve(log.files.segments.readBytes(segment, from, to))
  }

async function flip(file: string, offset: number, byte: number): Promise<void> {
  const bytes = await readFile(file)
  bytes[offset] = byte
  await writeFile(file, bytes)
}

/** `first` and `last` are the records that it hits. */
const damages = [
  { name: 'a changed byte', harm: (file: string) => flip(file, 300, 0x58), first: 11, last: 11 },
  {
    name: 'a line that ends too early',
    harm: (file: string) => flip(file, 300, 10),
    first: 11,
    last: 11,
  },
  {
    name: 'bytes that are no text',
    harm: (file: string) => flip(file, 300, 0xff),
    first: 11,
    last: 11,
  },
  { name: 'a lost end', harm: (file: string) => truncate(file, 400), first: 11, last: 19 },
  { name: 'a lost file', harm: (file: string) => rm(file), first: 10, last: 19 },
]

for (const { name, harm, first, last } of damages) {
  test(`${name} in a segment is repaired from a member that has it whole`, async (t) => {
    const [own, rotten, whole] = await Promise.all([openLog(t), openLog(t), openLog(t)])
    for (const { directory } of [own, rotten]) {
      await harm(path.join(directory, 'log', '00000001.segment'))
    }
    t.false(verifyLog(own.directory).ok)

    const { positions, repaired, damaged } = await repairLog(
      own.log,
      name === 'a lost file' ? copiesOf(whole.log) : copiesOf(rotten.log, whole.log),
    )

    t.is(positions, 45)
    t.deepEqual(repaired, [{ segment: 1, first, last }])
    t.deepEqual(damaged, [])
    t.true(verifyLog(own.directory).ok)
  })
}

test('bytes behind the last record of a sealed segment are removed', async (t) => {
  const { log, directory } = await openLog(t)
  await appendFile(path.join(directory, 'log', '00000001.segment'), 'two\nlines\n')
  t.false(verifyLog(directory).ok)

  await repairLog(log, copiesOf())

  t.like(verifyLog(directory), { ok: true, positions: 45 })
})

test('the segment that is being written is repaired, and goes on', async (t) => {
  const [own, whole] = await Promise.all([openLog(t), openLog(t)])
  await flip(path.join(own.directory, 'log', 'current.segment'), 300, 0x58)

  const { repaired } = await repairLog(own.log, copiesOf(whole.log))
  await own.log.apply(entries([append(['later'])], commands.length + 1))
  await own.log.flush()

  t.deepEqual(repaired, [{ segment: 4, first: 41, last: 41 }])
  t.like(verifyLog(own.directory), { ok: true, positions: 46 })
})

test('damage that no member can repair is named, and stays as it is', async (t) => {
  const own = await openLog(t)
  const file = path.join(own.directory, 'log', '00000002.segment')
  await flip(file, 300, 0x58)
  const before = textHash(await readFile(file, 'latin1'))

  const { repaired, damaged } = await repairLog(own.log, copiesOf(own.log))

  t.deepEqual([repaired, damaged], [[], [{ segment: 2, first: 21, last: 21 }]])
  t.is(textHash(await readFile(file, 'latin1')), before)
})
