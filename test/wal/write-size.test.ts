import { join } from 'node:path'
import test from 'ava'
import { createKeyFile, DurableLog, KeyRing } from '../../src/log.js'
import { storablePayloadBytes } from '../../src/wal/storable-payload.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const forms = [
  { encoding: 'binary', merkleLeaves: false, isSealed: false },
  { encoding: 'binary', merkleLeaves: true, isSealed: true },
  { encoding: 'json', merkleLeaves: false, isSealed: true },
  { encoding: 'json', merkleLeaves: true, isSealed: false },
] as const

for (const { isSealed, ...form } of forms) {
  test(`only an append that is too large alone is refused: ${JSON.stringify(form)}`, async (t) => {
    const directory = temporaryDirectory(t)
    const keyFile = join(directory, 'keys.json')
    createKeyFile(keyFile)
    const sized = { ...form, segmentBytes: 64 * 1024 }
    const keys = isSealed ? KeyRing.fromFile(keyFile) : undefined
    const options = { ...sized, directory, keys, ledgerBytesMax: 64 * 1024 }
    const { log } = await DurableLog.open({ ...options, durability: 'group' })
    t.teardown(() => log.close())
    const largest = storablePayloadBytes(sized, { term: 1, index: 2_001, isSealed })
    const burst = Array.from({ length: 2_000 }, (_, at) => at % 50)
    const sizes = [...burst, largest + 1, largest, ...burst]

    const outcomes = await Promise.allSettled(sizes.map((bytes) => log.append(Buffer.alloc(bytes))))

    const refused = sizes.filter((_, at) => outcomes[at]?.status === 'rejected')
    t.deepEqual(refused, [largest + 1])
    t.like(outcomes[burst.length], { reason: { code: 'ERR_TOO_LARGE' } })
    t.is(log.nextIndex, sizes.length)
  })
}
