/** Puts Node.js on the simulated world. Import it before any module of the engine, since some capture functions as they load. */
import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import v8 from 'node:v8'
import zlib from 'node:zlib'

import { checkLentBytes } from '../../../../src/os/lent-bytes.js'
import { installNativeLog } from './native-log.js'
import { installNetwork } from './node-net.js'
import { installFiles } from './node-fs.js'
import { installProc } from './proc.js'
import { inThreadPool, replace } from './replace.js'
import { installTime } from './time.js'

installTime()
installRandomness()
installCompression()
installNetwork()
installFiles()
installProc()
installNativeLog()
// Root makes extra file calls, and a seed must give the same run for every user.
replace(process, 'geteuid', () => 1_000)
// All simulated processes share the real heap, whose use no seed determines.
replace(v8, 'getHeapStatistics', ({ current }) => ({
  used_heap_size: current.machine.heapShare * 2 ** 32,
  heap_size_limit: 2 ** 32,
}))
replace(process.memoryUsage, 'rss', () => 0)
syncBuiltinESMExports()
checkLentBytes()

function installRandomness(): void {
  replace(Math, 'random', (world) => world.between(0, 1))
  replace(crypto, 'randomBytes', (world, count: number) => world.randomBytes(count))
  replace(crypto, 'randomInt', (world, first: number, second?: number) =>
    Math.floor(second === undefined ? world.between(0, first) : world.between(first, second)),
  )
  replace(crypto, 'randomUUID', (world) =>
    world
      .randomBytes(16)
      .toString('hex')
      .replace(/(.{8})(.{4}).(.{3}).(.{3})/, '$1-$2-4$3-8$4-'),
  )
  // Its one caller fills a pool that outlives a world. Varying bytes would make a run depend on the seeds before it.
  replace(crypto, 'randomFillSync', (_, pool: Buffer) => pool.fill(0x5a))
}

function installCompression(): void {
  for (const name of ['gzip', 'gunzip'] as const) {
    replace(zlib, name, (world, bytes: Uint8Array, ...rest: unknown[]) => {
      const done = rest.pop() as (error: unknown, result?: Buffer) => void
      const options = rest[0] as zlib.ZlibOptions | undefined
      const result = inThreadPool(world, 0.1, () => zlib[`${name}Sync`](bytes, options))
      result.then((output) => done(null, output), done)
    })
  }
}
