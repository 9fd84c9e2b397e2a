import { createHash } from 'node:crypto'

import test from 'ava'

import { chunkBytes, inChunks } from '../../src/snapshot/snapshot-writer.js'

const pieceSizes = [
  [10],
  [10, 100_000],
  [32_767, 1, 1],
  [5, 2 * chunkBytes, 7],
  Array<number>(300).fill(4_001),
]

test('chunks hold the bytes of their source, however it is cut', async (t) => {
  for (const sizes of pieceSizes) {
    const pieces = sizes.map((outputLength, at) =>
      createHash('shake128', { outputLength }).update(`${sizes.length} ${at}`).digest(),
    )

    const chunks: Uint8Array[] = []
    for await (const chunk of inChunks(pieces)) chunks.push(Buffer.from(chunk))

    t.true(Buffer.concat(chunks).equals(Buffer.concat(pieces)), `pieces of ${sizes.join()}`)
    t.true(chunks.slice(0, -1).every(({ length }) => length === chunkBytes))
  }
})
