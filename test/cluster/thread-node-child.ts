import { existsSync } from 'node:fs'

import { Node } from '../../src/index.js'
import type { ThreadNodeOptions } from '../../src/index.js'
import type { Tally } from '../node/fixtures/tally.js'

// A program whose node has a thread of its own. It can be told to block its event loop until a file exists, and to read.
const options = JSON.parse(process.argv[2] ?? '{}') as ThreadNodeOptions

process.once('disconnect', () => process.exit(0))
const thread = new URL('../node/fixtures/tally.js', import.meta.url)
const node = await Node.open({ ...options, thread })
const words = await node.openPartition<Tally>('default')

process.on('message', (message: 'read' | { readonly blockUntil: string }) => {
  if (message !== 'read') {
    const idle = new Int32Array(new SharedArrayBuffer(4))
    process.send?.('blocked')
    while (!existsSync(message.blockUntil)) Atomics.wait(idle, 0, 0, 20)
    return
  }
  words.read('of', ['new']).then(
    (count) => process.send?.(count),
    (error: unknown) => process.send?.(String((error as { code?: string }).code)),
  )
})
process.send?.('ready')
