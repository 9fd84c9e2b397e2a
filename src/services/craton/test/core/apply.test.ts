import test from 'ava'
import { applyCommand } from '../../core/apply.js'
import type { Command, Outcome } from '../../core/command.js'
import type { Log, State } from '../../core/state.js'
import { leafHash } from '../../core/tree.js'
import { append, founding } from '../store/commands.js'

/** State and log in memory. */
class Memory implements State, Log {
  readonly #values = new Map<string, string>()
  readonly heads: string[] = []
  lastTime = ''

  get size(): number {
    return this.heads.length
  }

  get(key: string): string | undefined {
    return this.#values.get(key)
  }

  put(key: string, value: string): void {
    this.#values.set(key, value)
  }

  remove(key: string): void {
    this.#values.delete(key)
  }

  append(head: string, _stored: string, time: string): string {
    this.heads.push(head)
    this.lastTime = time
    return leafHash(head).toString('base64')
  }

  seal(): void {
    return undefined
  }
}

const event = (stream: string, id: string): Command['events'][number] => ({
  stream,
  stored: 's',
  content: 'c',
  id,
})
const later = '2026-01-03T00:00:00.000Z'

const cases: readonly {
  name: string
  given: readonly Command[]
  when: Command
  expected: Partial<Outcome>
}[] = [
  {
    name: 'an append with the right version is stored',
    given: [append(['a'])],
    when: append(['a', 'b'], { expect: { a: 1, b: 0 } }),
    expected: { kind: 'stored', position: 2, versions: Object.entries({ a: 2, b: 1 }) },
  },
  {
    name: 'one wrong version refuses all of it',
    given: [append(['a'])],
    when: append(['a', 'b'], { expect: { a: 1, b: 1 } }),
    expected: { kind: 'version-conflict', stream: 'b', expected: 1, actual: 0 },
  },
  {
    name: 'a stream that is only read may be expected, too',
    given: [append(['a'])],
    when: append(['b'], { expect: { a: 'exists' } }),
    expected: { kind: 'stored', versions: Object.entries({ b: 1 }) },
  },
  {
    name: 'a cursor moves from where it is',
    given: [append([], { cursor: { name: 'c', from: -1, to: 4 } })],
    when: append(['a'], { cursor: { name: 'c', from: 4, to: 5 } }),
    expected: { kind: 'stored', versions: Object.entries({ a: 1 }) },
  },
  {
    name: 'and from nowhere else, nor is anything written then',
    given: [append([], { cursor: { name: 'c', from: -1, to: 4 } })],
    when: append(['a'], { cursor: { name: 'c', from: 3, to: 5 } }),
    expected: { kind: 'cursor-conflict', actual: 4 },
  },
  {
    name: 'a repeated append hears what the first one heard, though versions have moved',
    given: [append([], { events: [event('a', '1'), event('a', '2')] }), append(['a'])],
    when: append([], { events: [event('a', '1'), event('a', '2')], expect: { a: 0 } }),
    expected: { kind: 'stored', position: 1, versions: Object.entries({ a: 2 }), duplicate: true },
  },
  {
    name: 'an append that repeats half of another is refused',
    given: [append([], { events: [event('a', '1')] })],
    when: append([], { events: [event('a', '1'), event('a', '2')] }),
    expected: { kind: 'id-conflict', position: 0 },
  },
  {
    name: 'an id is forgotten after two days of log time',
    given: [append([], { events: [event('a', '1')] }), append(['b'], { time: later })],
    when: append([], { events: [event('a', '1')], time: later }),
    expected: { kind: 'stored', position: 2, duplicate: false },
  },
  {
    name: 'an erased stream takes nothing',
    given: [append(['a']), append([], { erase: { stream: 'a' } })],
    when: append(['a']),
    expected: { kind: 'erased', stream: 'a' },
  },
  {
    name: 'the limit of streams counts new ones only',
    given: [append(['a', 'b'])],
    when: append(['a', 'c'], { limits: { streamsMax: 2, tenantsMax: 1 } }),
    expected: { kind: 'limit', limit: 'max_streams_per_tenant', max: 2 },
  },
  {
    name: 'a tenant that does not exist has no streams',
    given: [],
    when: append(['a'], { tenant: 2 }),
    expected: { kind: 'no-tenant', tenant: 2 },
  },
]

for (const { name, given, when, expected } of cases) {
  test(name, (t) => {
    const memory = new Memory()
    for (const command of [founding, ...given]) applyCommand(command, memory, memory)
    const { size } = memory

    const outcome = applyCommand(when, memory, memory)

    t.like(outcome, expected)
    if (outcome.kind !== 'stored') t.is(memory.size, size)
  })
}

test('time never falls, and a record names the one before it in its stream', (t) => {
  const memory = new Memory()
  for (const command of [founding, append(['a'], { time: later }), append(['a'])]) {
    applyCommand(command, memory, memory)
  }
  const [first = '', second = ''] = memory.heads

  t.like(JSON.parse(second), {
    time: later,
    version: 2,
    previous: leafHash(first).toString('base64'),
  })
})
