import test from 'ava'

import { defineMachine } from '../../src/index.js'
import type { MachineHandle, NodeOptions } from '../../src/index.js'
import type { Client } from '../../src/client.js'
import { asIndex, asTerm } from '../../src/base/ids.js'
import { SeededRandom } from '../../src/base/random.js'
import { encodeCommand } from '../../src/machine/entries/entries.js'
import { checkMachine } from '../../src/testing.js'
import { counter } from './fixtures/counter.js'

type Equal<A, B> = [A, B, 0 extends 1 & A ? 'any' : 'known'] extends [B, A, 'known'] ? true : false
const exactly =
  <Expected>() =>
  <Actual>(_value: Actual, ..._same: Equal<Actual, Expected> extends true ? [] : [never]): void =>
    undefined

/** Checked by the compiler. */
export async function typesOfCalls(
  client: Client,
  orders: MachineHandle<typeof counter>,
): Promise<NodeOptions['machines']> {
  exactly<number>()(await orders.commands.add(5, { idempotencyKey: 'a' }))
  exactly<{ now: number; random: number; uuid: string }>()(await orders.commands.draw('a'))
  exactly<number>()(await orders.queries.total())
  exactly<number>()(await (await client.machine('orders', counter)).queries.total())
  exactly<string | null>()((await client.status({ partition: 'orders' })).leader)
  exactly<string>()((await client.status()).node)
  // @ts-expect-error The input is a number.
  await orders.commands.add('5')
  // @ts-expect-error The input is required.
  await orders.commands.add()
  // @ts-expect-error The query has no input.
  await orders.queries.total(1)
  // @ts-expect-error Queries have no idempotency key.
  await orders.queries.note('a', { idempotencyKey: 'a' })
  // @ts-expect-error There is no such command.
  exactly<unknown>()(orders.commands.remove)
  return { counter }
}

test('a definition that cannot work is refused, by the compiler and at run time', (t) => {
  const initial = () => ({ total: 0 })
  const refuses = (message: RegExp, define: () => unknown): void => {
    t.throws(define, { code: 'ERR_INVALID_ARGUMENT', message })
  }

  refuses(/commands\.load to be synchronous/, () =>
    // @ts-expect-error A command is synchronous.
    defineMachine({ initial, commands: { load: async () => await Promise.resolve(1) } }),
  )
  refuses(/one input to queries\.between/, () =>
    defineMachine({
      initial,
      commands: {},
      // @ts-expect-error A query has one input.
      queries: { between: (_: unknown, a: number, b: number) => a + b },
    }),
  )
  // @ts-expect-error The name is misspelt.
  refuses(/no option querys/, () => defineMachine({ initial, commands: {}, querys: {} }))
  // @ts-expect-error The state is made by a function.
  refuses(/^initial is an object/, () => defineMachine({ initial: {}, commands: {} }))
  refuses(/needs previous/, () => defineMachine({ initial, commands: {}, migrate: initial }))
  refuses(/^version .* from 2/, () =>
    defineMachine({ initial, commands: {}, previous: counter, version: 1 }),
  )
  // @ts-expect-error A migration returns the new state.
  defineMachine({ initial, commands: {}, previous: counter, migrate: ({ notes }) => ({ notes }) })
})

test('a bad call is refused before it is proposed', async (t) => {
  await checkMachine(counter, async ({ commands, queries }) => {
    const code = 'ERR_INVALID_ARGUMENT'
    const deep: unknown = JSON.parse(`${'['.repeat(101)}${']'.repeat(101)}`)

    await t.throwsAsync(commands.note({ key: 'a', value: new URL('a:b') }), {
      code,
      message: /^note: input\.value is an instance of URL/,
    })
    await t.throwsAsync(commands.note({ key: 'a', value: deep }), { code, message: /100 levels/ })
    await t.throwsAsync(commands.add(1, 2 as never), { code, message: /takes one input/ })
    for (const idempotencyKey of ['', 'k'.repeat(257), '\ud800', 7 as never]) {
      await t.throwsAsync(commands.add(1, { idempotencyKey }), { code })
    }
    await t.throwsAsync(commands.add(1, { fence: 0 }), { code })
    t.is(await queries.total(), 0)
  })
})

test('no corrupt payload makes apply throw', (t) => {
  const machine = counter()
  const random = new SeededRandom(1)
  const input = { a: [new Map([[1n, Buffer.of(1)]]), new Date(0), '\ud800'] }
  const valid = encodeCommand({ name: 'note', input, key: 'k', fence: 0 })
  const batch = Array.from({ length: 3_000 }, (_, at) => {
    const payload = Buffer.from(valid).subarray(0, at % 9 === 0 ? at % valid.length : undefined)
    payload[random.nextUint32() % valid.length] = random.nextUint32()
    return { index: asIndex(at + 1), term: asTerm(1), payload }
  })

  t.is((machine.apply(batch) as unknown[]).length, batch.length)
})
