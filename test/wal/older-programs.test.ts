// Programs that are older than an option or a member of DurableLog may use its name for something of their own.
import test, { type ExecutionContext } from 'ava'
import { DurableLog } from '../../src/log.js'
import { until } from '../../src/testing.js'
import { collect } from '../support/collect.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const payload = Buffer.from('entry')

async function open(t: ExecutionContext): Promise<DurableLog> {
  const { log } = await DurableLog.open({ directory: temporaryDirectory(t), startSmall: true })
  t.teardown(() => log.close())
  return log
}

test("a field with an option's name and another type is ignored, with a warning", async (t) => {
  const log = await open(t)
  const warned: string[] = []
  const listener = ({ message }: Error): void => {
    const [, call, key] = /^(\w+) takes .* as its option (\w+);/.exec(message) ?? []
    if (call !== undefined) warned.push(`${call} ${key}`)
  }
  process.on('warning', listener)
  t.teardown(() => void process.off('warning', listener))

  await log.append(payload, { term: 2, type: 'normal' } as object)
  await log.appendBatch([payload], { type: null } as object)
  log.appendSync(payload, { type: { name: 'normal' } } as object)
  await log.truncatePrefix({ before: 2, ...({ exact: 'yes' } as object) })
  const entries = (await collect(log.readBatches({ queued: 7 } as object))).flat()
  await log.reset({ startIndex: 9, ...({ previousTerm: 'two', values: [1, 2] } as object) })

  t.deepEqual(
    entries,
    [1, 2, 3].map((index) => ({ index, term: 2, payload })),
  )
  t.deepEqual([log.firstIndex, log.previousTerm, log.values.size], [9, undefined, 0])
  await until(() => warned.length >= 7)
  t.deepEqual(warned, [
    ...['append type', 'appendBatch type', 'appendSync type', 'truncatePrefix exact'],
    ...['readBatches queued', 'reset previousTerm', 'reset values'],
  ])
})

test('a number that is no possible type is refused', async (t) => {
  const log = await open(t)

  await t.throwsAsync(log.append(payload, { type: 256 }), { code: 'ERR_INVALID_ARGUMENT' })
})

test("a program's own write, values and previousTerm do not affect the log", async (t) => {
  const log = await open(t)
  const own = { write: () => t.fail('the log called it'), values: [1], previousTerm: 'none' }

  Object.assign(log, own)
  await log.append(payload, { type: 1 })
  await log.appendBatch([payload, payload], { type: 1 })
  await log.truncateSuffix({ from: 3 })
  await log.truncatePrefix({ before: 2 })

  t.deepEqual(await collect(log.read()), [{ index: 2, payload, type: 1 }])
  t.deepEqual(Object.entries(log), Object.entries(own))
  t.is((await open(t)).values.size, 0)
})
