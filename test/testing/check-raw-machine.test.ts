import { Readable } from 'node:stream'
import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'

import { borrowsPayloads } from '../../src/index.js'
import type { StateMachine } from '../../src/index.js'
import { checkMachine } from '../../src/testing.js'

/** Stores the last payload through `keep`, and returns the payload. */
function register(keep: (payload: Uint8Array) => Uint8Array, borrows = true): StateMachine {
  let value: Uint8Array = new Uint8Array(0)
  return {
    [borrowsPayloads]: borrows,
    admit(payload) {
      if (payload.length === 0) throw new RangeError('empty')
    },
    async apply(batch) {
      await nextTurn()
      return batch.map(({ payload }) => ((value = keep(payload)), payload))
    },
    query: () => value,
    snapshot: () => Readable.from([value]),
  }
}

const copy = (payload: Uint8Array): Buffer => Buffer.from(payload)
const view = (payload: Uint8Array): Uint8Array => payload

test('a machine passes if it copies what it borrows, or does not borrow', async (t) => {
  for (const factory of [() => register(copy), () => register(view, false)]) {
    await checkMachine(factory, async (machine) => {
      t.deepEqual(await machine.propose('one'), Buffer.from('one'))
      await t.throwsAsync(machine.propose(''), { message: 'empty' })
      t.is(Buffer.from(await machine.query('')).toString(), 'one')
    })
  }
})

const mistakes: Readonly<Record<string, () => StateMachine>> = {
  state: () => register(view),
  answer: () => ({ ...register(view), stateDigest: () => null }),
  result: () => ({
    ...register(copy),
    apply: (batch) => batch.map(({ payload }) => ({ payload })),
  }),
}

for (const [what, factory] of Object.entries(mistakes)) {
  test(`a borrowed view in the ${what} fails the check, even if the scenario catches it`, async (t) => {
    const checked = checkMachine(factory, async (machine) => {
      await Promise.allSettled([machine.propose('one'), machine.query('')])
    })

    await t.throwsAsync(checked, {
      code: 'ERR_MACHINE_CHECK',
      message: new RegExp(`different ${what}; copy what you keep of a borrowed payload`),
    })
  })
}

test('a missing result fails the check, as it stops a replica', async (t) => {
  const checked = checkMachine(
    () => ({ apply: () => [] }),
    (machine) => machine.propose('one'),
  )

  await t.throwsAsync(checked, { code: 'ERR_MACHINE_CHECK', message: /one result for each entry/ })
})

test('a factory must not return one machine twice, which would always equal itself', async (t) => {
  const only = register(view)
  const checked = checkMachine(
    () => only,
    (machine) => machine.propose('one'),
  )

  await t.throwsAsync(checked, { code: 'ERR_INVALID_ARGUMENT', message: /same machine twice/ })
})
