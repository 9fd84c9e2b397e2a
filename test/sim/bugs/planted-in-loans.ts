import type { Edit, PlantedBug } from './planted.js'

const without = (file: string, text: string): Edit => ({ file, text, replacement: '' })

/** Each lacks a `hold` of lent bytes, and its `drop` too, so that only the use after their return can show it. */
export const loanBugs: readonly PlantedBug[] = [
  {
    name: 'lent bytes: the frame cache does not hold its batches',
    ...without('wal/frame-cache.js', 'hold(kept.bytes);'),
    also: [without('wal/frame-cache.js', 'drop(batch.bytes);')],
  },
  {
    name: 'lent bytes: a socket does not hold what it has yet to write',
    ...without('transport/wire/frame-writer.js', 'hold(bytes);'),
    also: [
      {
        file: 'transport/wire/frame-writer.js',
        text: 'lent.forEach(error ? surrender : drop)',
        replacement: 'undefined',
      },
    ],
  },
  {
    name: 'lent bytes: waiting proposals do not hold their slab',
    ...without('replica/proposals/frame-slab.js', 'hold(bytes);'),
    also: [
      {
        file: 'replica/proposals/frame-slab.js',
        text: 'drop(retired.shift());',
        replacement: 'retired.shift();',
      },
    ],
  },
]
