import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { createServer } from 'node:net'
import test from 'ava'

import { freePortRange, freePorts, TestCluster, TestProcess, until } from '../../src/testing.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const shell = (script: string): TestProcess => TestProcess.start(['sh', '-c', script])

test.serial('ports are given out once, and never one that somebody listens on', async (t) => {
  const taken = (await freePortRange(1)) + 2
  const server = createServer().listen(taken, '127.0.0.1')
  t.teardown(() => server.close())
  await once(server, 'listening')

  const [first, ports] = await Promise.all([freePortRange(3), freePorts(300)])

  t.is(new Set([taken, first, first + 1, first + 2, ...ports]).size, 304)
  await t.throwsAsync(freePortRange(250), { code: 'ERR_INVALID_ARGUMENT' })
})

test('output is found also when it was printed before the call, and a process can be killed twice', async (t) => {
  const started = shell('echo port 7; echo ready; read line')

  await started.printed(/ready/)

  t.is((await started.printed(/port (\d)/))[1], '7')
  t.deepEqual([await started.kill(), await started.kill(), started.isRunning], [null, null, false])
})

test('waiting for a process that has ended, or never began, fails with the reason', async (t) => {
  await t.throwsAsync(shell('echo no disk >&2; exit 3').printed(), {
    message: /ended with 3.*\nno disk/,
  })
  await t.throwsAsync(TestProcess.start(['/no/such/program']).printed(), { message: /ENOENT/ })
})

test('a process gets its input and is read to the end', async (t) => {
  const stdout = 'ä'.repeat(100_000)

  t.deepEqual(await shell('cat; exit 2').finish(stdout), { code: 2, stdout, stderr: '' })
})

test('until rejects with the first error that retryIf does not expect', async (t) => {
  const [expected, other] = [new Error('expected'), new Error('other')]
  const errors = [expected, expected, other, expected]

  const waited = until(() => Promise.reject(errors.shift()!), {
    retryIf: (error) => error === expected,
  })

  await t.throwsAsync(waited, { is: other })
  t.is(errors.length, 1)
})

test('until resolves with the first value, and a timeout has the last error as its cause', async (t) => {
  const seen = [false, null, undefined, 0]
  const cause = new Error('refused')

  t.is(await until(() => seen.shift()), 0)
  const error = await t.throwsAsync(until(() => Promise.reject(cause), { timeoutMs: 0 }))
  t.like(error, { code: 'ERR_TIMEOUT', cause })
})

test('a cluster that cannot start leaves nothing behind', async (t) => {
  const parentDirectory = temporaryDirectory(t)

  await t.throwsAsync(TestCluster.start({ parentDirectory, tickMs: -1 }), { message: /tickMs/ })

  t.deepEqual(readdirSync(parentDirectory), [])
})
