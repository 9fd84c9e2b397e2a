import test from 'ava'
import type { DatabaseParts } from '../../server/tables/database.js'
import { Database } from '../../server/tables/database.js'
import type { Host } from '../../server/tables/host.js'

const never = new Promise<never>(() => undefined)

for (const [activity, isBeingCreated] of [
  ['created', true],
  ['opened', false],
] as const) {
  test(`a query that gives up on a database that is being ${activity} says so`, async (t) => {
    const host = { isBeingCreated, ended: never, exchange: () => never } as unknown as Host
    const database = new Database(host, Buffer.alloc(32), { tenant: 7 } as DatabaseParts)

    await t.throwsAsync(database.reach(0, 0), {
      code: 'unavailable',
      message: `the database of tenant 7 is being ${activity}; try again`,
    })
  })
}
