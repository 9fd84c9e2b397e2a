import test from 'ava'

import { asIndex, asReplica, asTerm } from '../../src/base/ids.js'
import type { ControlChange } from '../../src/control-plane/control-command.js'
import { ownGates } from '../../src/control-plane/gates.js'
import { ControlMachine, encodeControlCommand } from '../../src/node/control/control-machine.js'

const found: ControlChange = {
  kind: 'found',
  founders: [1],
  members: [
    {
      replica: asReplica(1),
      node: 'n1',
      directory: 'd1',
      listen: 'a:1',
      clientListen: 'a:2',
      zone: '',
    },
  ],
  partitions: [{ name: 'default', machine: 'key-value' }],
}

const entry = (index: number, payload: Uint8Array) => ({
  index: asIndex(index),
  term: asTerm(1),
  payload,
})

test('a snapshot of _control holds all of it, in whatever pieces it comes', async (t) => {
  const machine = new ControlMachine(() => undefined, ownGates)
  machine.apply([entry(1, encodeControlCommand({ atMs: 1, change: found }))])
  const chunks: Uint8Array[] = []
  for await (const chunk of machine.snapshot()) chunks.push(chunk)
  let changes = 0
  const other = new ControlMachine(() => (changes += 1), ownGates)

  await other.restore(piecesOf(Buffer.concat(chunks)))

  t.deepEqual(other.state, machine.state)
  t.is(other.state.version, 1)
  t.is(changes, 1)
})

test('an entry that is no command changes nothing, and is refused alike everywhere', (t) => {
  const machine = new ControlMachine(() => undefined, ownGates)

  const results = machine.apply([
    entry(1, Buffer.from('{"atMs":1,"change":{"kind":"unknown"}}')),
    entry(2, Buffer.from('['.repeat(100_000))),
  ])

  t.deepEqual(
    results.map((result) => !result.ok && result.code),
    ['ERR_INVALID_ARGUMENT', 'ERR_INVALID_ARGUMENT'],
  )
  t.is(machine.state.version, 0)
})

test('a replica that lacks a gate in use stops before it misreads anything', async (t) => {
  const machine = new ControlMachine(() => undefined, [...ownGates, 'tomorrow'])
  const open = encodeControlCommand({ atMs: 1, change: { kind: 'open-gate', gate: 'tomorrow' } })
  machine.apply([entry(1, open)])
  const older = new ControlMachine(() => undefined, ownGates)

  t.throws(() => older.apply([entry(1, open)]), { code: 'ERR_FORMAT_NEWER' })
  await t.throwsAsync(older.restore(machine.snapshot()), { code: 'ERR_FORMAT_NEWER' })
})

async function* piecesOf(bytes: Buffer): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += 7) {
    yield await Promise.resolve(bytes.subarray(at, at + 7))
  }
}
