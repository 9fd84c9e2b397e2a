import { createHash } from 'node:crypto'
import { buffer } from 'node:stream/consumers'
import test from 'ava'
import type { CommittedBatch } from 'clustor'
import { defaultLimits } from '../agents/deploy.js'
import { decodeAnswers, encodeEntry, writeCommand } from '../state/codec.js'
import type { Command } from '../state/commands.js'
import { AgentMachine } from '../state/machine.js'
import { ownPayloads } from '../state/own-entries.js'
import { readAllRecords } from '../state/records.js'
import type { Message } from '../state/types.js'
import { seeded } from './support/seeded.js'

const names = ['a', 'b', 'c']

function applyAll(machine: AgentMachine, ...payloads: Uint8Array[]): Buffer[] {
  const batch = payloads.map((payload, position) => ({ index: position + 1, term: 1, payload }))
  return machine.apply(batch as unknown as CommittedBatch)
}

const entryOf = (command: object): Buffer =>
  encodeEntry([writeCommand({ at: 1, format: 2, ...command } as Command)])

function deployment(name: string): object {
  const plan = { id: name, name, app: 'test', kind: 'javascript', code: 'none', priority: 5 }
  const limits = { ...defaultLimits, mailboxBytes: 2 ** 30 }
  const rest = { limits, hosts: [], env: {}, tools: [], description: '', capabilities: ['any'] }
  return { kind: 'deploy', agents: [{ ...plan, ...rest }] }
}

const messageOf = (id: string, receiver: string, content: unknown): Message => ({
  message_id: id,
  performative: 'request',
  sender: 'client',
  receiver,
  content,
  conversation_id: id,
})

/** Any kind of command that changes an agent or a key, valid for the present state where that matters. */
function randomCommand(machine: AgentMachine, random: () => number): object {
  const pick = <Item>(items: readonly Item[]): Item =>
    items[Math.floor(random() * items.length)] as Item
  const address = (): string => pick(names) + pick(['', '/x', '/y'])
  const message = (): Message => ({
    ...messageOf(String(random()), pick([address(), address(), 'capability:any']), random()),
    ...pick([{}, { ask: true }, { due: 5, timer: pick(['t', 'u']) }]),
  })
  const name = pick(names)
  const resident = machine.residents.get(name)
  if (resident === undefined) return deployment(name)
  const { key, mailbox, counters, ...instance } = pick([resident, ...resident.instances.values()])
  const { epoch } = resident.agent
  const next = { message: mailbox[0]?.message.message_id ?? '', sequence: counters.sequence + 1 }
  const turn = { kind: 'turn', agent: name, key, epoch, ...next, node: 'n', tookMs: 1 }
  const done = { ...turn, state: [[pick(names), String(random())]], sends: [message()] }
  return pick([
    ...Array<object>(4).fill({ kind: 'send', messages: [message()] }),
    ...Array<object>(3).fill({ ...done, cancels: [pick(['t', 'v'])] }),
    { ...turn, state: [], sends: [], error: 'failed' },
    { kind: 'answer', agent: instance.address, ...next, key: String(random()), value: '1' },
    { kind: 'fire', address: instance.address, at: 9 },
    { kind: 'want', agents: [name], wanted: pick(['running', 'suspended']) },
    { kind: 'place', moves: [{ agent: name, epoch, to: 'n' }] },
    pick([
      deployment(name),
      { kind: 'remove', agents: [address()] },
      { kind: 'revive', conversation: null, since: 0 },
      { kind: 'set', key: name, value: random() },
    ]),
  ])
}

test('a view shows the state at its entry, whatever is applied before it is read', async (t) => {
  for (let seed = 1; seed <= 10; seed += 1) {
    const random = seeded(seed)
    const machine = new AgentMachine()
    const taken = []
    for (let step = 0; step < 200; step += 1) {
      applyAll(machine, entryOf(randomCommand(machine, random)))
      taken.push({ wanted: machine.digest(), view: machine.view() })
    }

    for (const [step, { wanted, view }] of taken.entries())
      t.is(await view.digest(), wanted, `seed ${seed}, step ${step}`)
    t.true(
      machine.agents().some(({ turns }) => turns > 0) || machine.post.ledger.deadLetterCount > 0,
    )
    t.true([...machine.residents.values()].every(({ views }) => views.size === 0))
  }
})

/** Large in each way: many keys, one long mailbox, and many dead letters. */
function largeMachine(): AgentMachine {
  const machine = new AgentMachine()
  const content = { text: '"ü😀\ud800\n'.repeat(1_000), none: null }
  applyAll(machine, ...names.map((name) => entryOf(deployment(name))))
  for (let count = 0; count < 200; count += 1) {
    const messages = [`a/${count}`, 'b', 'c'].map((to) => messageOf(`${to}${count}`, to, content))
    applyAll(machine, entryOf({ kind: 'send', messages }))
  }
  applyAll(machine, entryOf({ kind: 'remove', agents: ['c'] }))
  return machine
}

test('a large state is written in small chunks, while entries are applied between them', async (t) => {
  const machine = largeMachine()
  const wanted = machine.digest()
  const random = seeded(1)
  const chunks: Uint8Array[] = []

  for await (const chunk of machine.snapshot()) {
    chunks.push(chunk)
    applyAll(machine, entryOf(randomCommand(machine, random)))
  }

  const records = [...readAllRecords(Buffer.concat(chunks))].map(({ bytes }) => bytes)
  t.true(chunks.length > 20 && chunks.every(({ length }) => length < 1024 * 1024))
  t.true(records.every((bytes) => JSON.stringify(JSON.parse(String(bytes))) === String(bytes)))
  t.is(createHash('sha256').update(Buffer.concat(records)).digest('hex'), wanted)
  t.not(machine.digest(), wanted)
})

test('a restored state has the same snapshot, and hashing it lets the event loop run', async (t) => {
  const machine = largeMachine()
  const restored = new AgentMachine()
  await restored.restore(machine.snapshot())
  let turns = 0
  let next = setImmediate(function count() {
    turns += 1
    next = setImmediate(count)
  })

  await restored.view().digest()
  clearImmediate(next)

  t.true(turns > 20, `${turns} turns`)
  t.true((await buffer(restored.snapshot())).equals(await buffer(machine.snapshot())))
})

test('only payloads that this process proposed are admitted', (t) => {
  const machine = new AgentMachine()
  const own = entryOf(deployment('a'))
  ownPayloads.add(own)

  t.notThrows(() => machine.admit(own))
  t.throws(() => machine.admit(Buffer.from(own)), { message: /POST \/v1\/messages/ })
})

for (const foreign of ['', 'hello', '{"kind":"send"}', '[null]', '[1, "a", {}]', '\0\xff']) {
  test(`the foreign entry ${JSON.stringify(foreign)} in an old log changes nothing`, (t) => {
    const [clean, soiled] = [new AgentMachine(), new AgentMachine()]
    const [first, second] = [entryOf(deployment('a')), entryOf(deployment('b'))]

    applyAll(clean, first, second)
    const answers = applyAll(soiled, first, Buffer.from(foreign, 'latin1'), second)

    t.is(soiled.digest(), clean.digest())
    t.deepEqual(decodeAnswers(answers[2] as Buffer), [{ kind: 'done', count: 1 }])
  })
}
