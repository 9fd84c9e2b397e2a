import assert from 'node:assert/strict'

import type * as Engine from '../../../src/index.js'
import { until } from '../../../src/testing.js'
import type { Scenario, Site } from '../scenario.js'
import { loadEngine, openNode } from './embedded-node.js'

type Accounts = Engine.Replicated<ReturnType<typeof defineBank>['second']>

/** One node with a typed state machine: a migration, idempotency keys and every kind of value, in a snapshot and in the log after it. */
export const machinesScenario: Scenario = {
  name: 'machines',
  isIn: (build) => build.has('src/machine/definition.ts'),

  async create(site) {
    const { first } = defineBank(await loadEngine(site))
    const node = await openNode(site, { machines: { bank: first } })
    const { commands } = await node.replicate('accounts', first)
    await commands.deposit(5, { idempotencyKey: 'early' })
    await node.close()
    await withAccounts(site, async (accounts) => {
      await until(async () => (await accounts.version()) === 2)
      await accounts.commands.keep(everyKindOfValue())
      await site.run('clustor snapshot create --data-dir=data --partition=accounts')
      await accounts.commands.keep(everyKindOfValue())
      await accounts.commands.deposit(7, { idempotencyKey: 'late' })
    })
  },

  start: () => Promise.resolve(),

  /** A repeated key returns its first receipt, whose time and random id come from the log. */
  read: (site) =>
    withAccounts(site, async (accounts) => ({
      version: await accounts.version(),
      early: await accounts.commands.deposit(5, { idempotencyKey: 'early' }),
      late: await accounts.commands.deposit(7, { idempotencyKey: 'late' }),
      receipts: await readReceipts(accounts),
    })),

  async write(site) {
    await withAccounts(site, (accounts) => accounts.commands.deposit(11))
  },
}

/** @throws unless the values that JSON cannot hold are as they were written. */
async function readReceipts({ queries }: Accounts): Promise<unknown> {
  const { receipts, kept } = await queries.all()
  assert.deepEqual(kept, ['migrated', everyKindOfValue(), everyKindOfValue()])
  return receipts
}

function everyKindOfValue(): unknown {
  const shared = { name: 'shared' }
  return [
    [null, undefined, true, -0, 1.5, 2n ** 70n, 'text', '\ud800', new Date(86_400_000)],
    [shared, shared, new Array<unknown>(2), Object.create(null)],
    [new Map([[1, 'one']]), new Set(['a'])],
    [Buffer.of(1, 2), Uint8Array.of(3), Uint8Array.of(4).buffer],
  ]
}

function defineBank({ defineMachine }: typeof Engine) {
  const first = defineMachine({
    initial: () => ({ receipts: [] as object[] }),
    commands: {
      deposit(state, amount: number, { now, uuid }) {
        const receipt = { amount, at: now, id: uuid() }
        state.receipts.push(receipt)
        return receipt
      },
    },
  })
  const second = defineMachine({
    version: 2,
    previous: first,
    migrate: ({ receipts }) => ({ receipts, kept: ['migrated'] }),
    initial: () => ({ receipts: [] as object[], kept: [] as unknown[] }),
    commands: {
      ...first.commands,
      keep: (state, value: unknown) => state.kept.push(value),
    },
    queries: { all: (state) => state },
  })
  return { first, second }
}

async function withAccounts<Result>(
  site: Site,
  use: (accounts: Accounts) => Promise<Result>,
): Promise<Result> {
  const engine = await loadEngine(site)
  const { second } = defineBank(engine)
  await using node = await openNode(site, { machines: { bank: second } })
  return await use(await node.replicate('accounts', second))
}
