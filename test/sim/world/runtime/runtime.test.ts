import './install.js'

import { mkdirSync } from 'node:fs'
import fs from 'node:fs/promises'
import net from 'node:net'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

import test from 'ava'

import { replaceFile, syncDirectory } from '../../../../src/os/replace-file.js'
import { dialSocket, startListening } from '../../../../src/transport/sockets.js'
import { temporaryDirectory } from '../../../support/temporary-directory.js'
import { open } from './syscalls.js'
import { World } from './world.js'

const forever = (): Promise<number> => new Promise(() => undefined)
const file = '/machines/a/node.json'

/** The contents that a file has after a power failure, for every file operation of `change` and several seeds. */
async function afterPowerFailures(change: () => Promise<void>): Promise<Set<string>> {
  const contents = new Set<string>()
  for (let seed = 0; seed < 120; seed++) {
    await World.run(seed, async (world) => {
      const machine = world.machine('a')
      await replaceFile(file, 'old')
      machine.disk.interruptAfter(1 + (seed % 6), () => machine.powerOff())
      machine.spawn(() => change().then(forever))
      await sleep(100)
      machine.powerOff()
      contents.add(await fs.readFile(file, 'latin1').catch(() => 'missing'))
    })
  }
  return contents
}

test.serial('a file that is replaced with syncs is old or new after a power failure', async (t) => {
  t.deepEqual(await afterPowerFailures(() => replaceFile(file, 'new')), new Set(['old', 'new']))
})

test.serial('a power failure can tear a file that was renamed before its sync', async (t) => {
  const contents = await afterPowerFailures(async () => {
    await fs.writeFile(`${file}.next`, 'new')
    await fs.rename(`${file}.next`, file)
    await syncDirectory(path.dirname(file))
  })

  for (const content of ['old', 'new', '', '\0\0\0']) t.true(contents.has(content), content)
})

test.serial('file calls give the results and error codes of a real disk', async (t) => {
  const calls = (at: (name: string) => string): (() => Promise<unknown>)[] => [
    () => fs.mkdir(at('a/b')),
    () => fs.mkdir(at('a/b'), { recursive: true }).then(() => undefined),
    () => fs.mkdir(at('a')),
    () => fs.writeFile(at('a/b/f'), 'one'),
    () => fs.writeFile(at('a/b/f'), 'two', { flag: 'wx' }),
    () => fs.appendFile(at('a/b/f'), ' more'),
    () => fs.truncate(at('a/b/f'), 5),
    () => fs.readFile(at('a/b/f/g')),
    () => fs.readFile(at('a')),
    () => fs.readdir(at('a/b/f')),
    () => fs.rmdir(at('a')),
    () => fs.rename(at('a/b'), at('c')),
    () => fs.readFile(at('c/f'), 'utf8'),
    () => fs.rename(at('a'), at('c')),
    () => fs.readdir(at(''), { recursive: true }).then((names) => names.sort()),
    () => fs.rm(at('a/b')),
    () => fs.rm(at('c'), { recursive: true }),
    () => fs.stat(at('c/f')),
  ]
  const resultsIn = async (directory: string): Promise<unknown[]> => {
    const results: unknown[] = []
    for (const call of calls((name) => path.join(directory, name))) {
      results.push(await call().catch((error: unknown) => (error as NodeJS.ErrnoException).code))
    }
    return results
  }

  const simulated = await World.run(1, () => (mkdirSync('/data'), resultsIn('/data')))

  t.deepEqual(simulated, await resultsIn(temporaryDirectory(t)))
})

test.serial('a paused process runs its timers late, and a killed one never', async (t) => {
  const ticksMs = await World.run(1, async (world) => {
    const seen: number[] = []
    const process = world.machine('a').spawn(() => {
      setInterval(() => seen.push(performance.now()), 100)
      return forever()
    })
    for (const act of [
      () => process.pause(),
      () => process.resume(),
      () => process.end({ kind: 'killed' }),
    ]) {
      await sleep(250)
      act()
    }
    await sleep(1_000)
    return seen
  })

  t.deepEqual(ticksMs, [100, 200, 500, 600, 700])
})

test.serial('a one-way cut holds back one direction, and loses and reorders nothing', async (t) => {
  await World.run(1, async (world) => {
    const address = { host: '127.0.0.1', port: 1 }
    const received = { server: '', client: '' }
    world.machine('a').spawn(async () => {
      const server = net.createServer((socket) => {
        socket.on('data', (bytes) => {
          received.server += String(bytes)
          socket.write(bytes)
        })
      })
      return startListening(server, address).then(forever)
    })
    await sleep(10)
    const socket = dialSocket(address, undefined, () => undefined)
    socket.on('data', (bytes) => (received.client += String(bytes)))
    await sleep(500)

    world.network.cut(world.machine('a'), world.main.machine)
    for (const digit of '0123456789') socket.write(digit)
    await sleep(1_000)
    t.deepEqual(received, { server: '0123456789', client: '' })

    world.network.heal()
    await sleep(1_000)
    t.is(received.client, '0123456789')
  })
})

test.serial(
  'a process exits after its last referenced timer, and fails if one never ends',
  async (t) => {
    const exits = await World.run(1, async (world) => {
      const leaving = (leave: () => unknown) =>
        world.machine('a').spawn(() => (leave(), Promise.resolve(0)))
      const processes = [
        leaving(() => setInterval(() => undefined, 100).unref()),
        leaving(() => sleep(2_000)),
        leaving(() => setInterval(() => undefined, 100)),
      ]
      const after = (ms: number) => sleep(ms).then(() => processes.map(({ exit }) => exit?.kind))
      return [await after(1_000), await after(60_000)]
    })

    t.deepEqual(exits, [
      ['exited', undefined, undefined],
      ['exited', 'exited', 'crashed'],
    ])
  },
)

test.serial('an unhandled rejection ends its own process and no other', async (t) => {
  const exits = await World.run(1, async (world) => {
    const bystander = world.machine('a').spawn(() => sleep(20, 0))
    const faulty = world.machine('a').spawn(() => {
      // eslint-disable-next-line @typescript-eslint/no-floating-promises -- It is the subject of this test.
      sleep(10).then(() => Promise.reject(new Error('planted')))
      return forever()
    })
    await sleep(100)
    return [faulty.exit?.kind, bystander.exit?.kind]
  })

  t.deepEqual(exits, ['crashed', 'exited'])
})

test.serial('a hole frees its blocks, and a write into it needs space again', (t) =>
  World.run(1, async (world) => {
    const { disk } = world.machine('a')
    await fs.writeFile(file, Buffer.alloc(5 * 4_096, 1))
    const opened = open(world, file, 'r+')
    disk.fill(0)

    opened.punchHole(100, 3 * 4_096)

    t.is(disk.space.freeBytes, 2 * 4_096)
    disk.fill(0)
    t.throws(() => opened.write(4_096, Buffer.of(1)), { code: 'ENOSPC' })
    t.throws(() => opened.allocate(opened.size), { code: 'ENOSPC' })
    t.notThrows(() => opened.write(100, Buffer.of(1)))
  }),
)
