import type { LookupAddress } from 'node:dns'
import { setImmediate as turn, setTimeout as delay } from 'node:timers/promises'
import test from 'ava'

import { Client } from '../../src/client.js'
import { systemTimers } from '../../src/os/timers.js'
import { freePorts } from '../../src/testing.js'
import { HostLookup } from '../../src/transport/host-lookup.js'
import { callPeer } from '../../src/transport/peer/peer-call.js'

const at = (address: string) => [{ address, family: 4 }]
const failure = (code: string) => Object.assign(new Error(code), { code })

function manualLookup() {
  const calls: { resolve: (found: LookupAddress[]) => void; reject: (error: Error) => void }[] = []
  const hosts = new HostLookup(
    () => new Promise((resolve, reject) => calls.push({ resolve, reject })),
  )
  return { calls, hosts, ask: () => hosts.addressesOf('n1.test', {}) }
}

async function knowing(address: string) {
  const lookup = manualLookup()
  const first = lookup.ask()
  lookup.calls[0]?.resolve(at(address))
  await first
  return lookup
}

test('connection attempts share one slow lookup', async (t) => {
  const { calls, hosts, ask } = manualLookup()
  const attempts = [ask(), ask(), ask()]

  t.is(calls.length, 1)
  t.true(hosts.isWaitingFor('n1.test'))
  calls[0]?.resolve(at('10.0.0.1'))

  for (const attempt of attempts) t.deepEqual(await attempt, at('10.0.0.1'))
  t.false(hosts.isWaitingFor('n1.test'))
})

test('a prompt response replaces the previous address', async (t) => {
  const { calls, ask } = await knowing('10.0.0.1')

  const second = ask()
  calls[1]?.resolve(at('10.0.0.2'))

  t.deepEqual(await second, at('10.0.0.2'))
})

test('the previous address is used during a slow lookup, whose result serves later', async (t) => {
  const { calls, ask } = await knowing('10.0.0.1')

  const [during] = await Promise.all([ask(), delay(300)])
  t.deepEqual([during, await ask()], [at('10.0.0.1'), at('10.0.0.1')])
  t.is(calls.length, 2)
  calls[1]?.resolve(at('10.0.0.2'))
  await turn()

  const [later] = await Promise.all([ask(), delay(300)])
  t.deepEqual(later, at('10.0.0.2'))
})

test('a failing name server keeps the previous address, and a deleted name does not', async (t) => {
  const { calls, hosts, ask } = await knowing('10.0.0.1')

  const failing = ask()
  calls[1]?.reject(failure('EAI_AGAIN'))
  t.deepEqual(await failing, at('10.0.0.1'))

  const deleted = ask()
  calls[2]?.reject(failure('ENOTFOUND'))
  await t.throwsAsync(deleted, { code: 'ENOTFOUND' })
  const next = ask()
  t.true(hosts.isWaitingFor('n1.test'))
  calls[3]?.resolve(at('10.0.0.3'))
  t.deepEqual(await next, at('10.0.0.3'))
})

test('a connection error shows what a host name has resolved to', async (t) => {
  const [port] = await freePorts(1)
  const endpoint = `localhost:${port}`
  const resolved = { message: /\(localhost resolved to .*(127\.0\.0\.1|::1)/ }

  await t.throwsAsync(Client.connect({ endpoints: [endpoint] }), resolved)
  await t.throwsAsync(
    callPeer(endpoint, {}, { cluster: 'c', timers: systemTimers, timeoutMs: 10_000 }),
    resolved,
  )
  const direct = await t.throwsAsync(Client.connect({ endpoints: [`127.0.0.1:${port}`] }))
  t.notRegex(direct.message, /resolved/)
})
