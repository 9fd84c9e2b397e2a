import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { test } from 'node:test'
import { PrismaLibSql } from '@prisma/adapter-libsql'

import { prismaAdapter, sqlClient } from '../../dist/lib/sqlite.js'
import { embeddedDatabase, scratch, served } from './cluster.mjs'
import { generatePrisma } from './prisma-client.mjs'

const schema = `
model Team {
  id      Int      @id @default(autoincrement())
  name    String   @unique
  founded DateTime @default(now())
  players Player[]
}
model Player {
  id     Int  @id @default(autoincrement())
  teamId Int
  team   Team @relation(fields: [teamId], references: [id])
}
model Sample {
  id      Int     @id
  large   BigInt
  ratio   Float
  price   Decimal
  isSold  Boolean
  picture Bytes
  details Json
}`

const tables = `
  DROP TABLE IF EXISTS Player; DROP TABLE IF EXISTS Team;
  CREATE TABLE Team (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE, founded DATETIME);
  CREATE TABLE Player (id INTEGER PRIMARY KEY AUTOINCREMENT, teamId INTEGER REFERENCES Team)`
const transactionOptions = { maxWait: 60_000, timeout: 60_000 }

async function generateClient() {
  return createRequire(import.meta.url)(await generatePrisma(scratch, schema)).PrismaClient
}

test('Prisma', async (t) => {
  const [PrismaClient, { config, client, handle }] = await Promise.all([
    generateClient(),
    served('prisma'),
  ])
  const db = new PrismaClient({ adapter: new PrismaLibSql(config) })
  t.after(() => db.$disconnect())
  await client.executeMultiple(tables)

  await t.test('a nested write', async () => {
    const data = { name: 'red', players: { create: [{}, {}] } }
    assert.equal((await db.team.create({ data, include: { players: true } })).players.length, 2)
  })
  await t.test('commit and rollback', async () => {
    await db.$transaction([db.player.deleteMany(), db.team.create({ data: { name: 'blue' } })])
    const undone = db.$transaction((tx) => tx.team.deleteMany().then(() => assert.fail('undone')))
    await assert.rejects(undone, /undone/)
    assert.deepEqual([await db.team.count(), await db.player.count()], [2, 0])
  })
  // libSQL's HTTP client passes on no numeric code, so Prisma cannot report P2002.
  await t.test('a duplicate names its constraint', () =>
    assert.rejects(
      db.team.create({ data: { name: 'red' } }),
      /UNIQUE constraint failed: Team.name/,
    ),
  )

  const handles = { "a client's handle": handle, "a node's handle": await embeddedDatabase(t) }
  for (const [kind, each] of Object.entries(handles)) {
    await t.test(`prismaAdapter on ${kind}`, async (t) => {
      const open = (options) =>
        new PrismaClient({ adapter: prismaAdapter(each, options), transactionOptions })
      await sqlClient(each).executeMultiple(tables)
      await t.test('the error codes of a file', () => checkErrors(open()))
      await t.test('concurrent and nested transactions', () => checkTransactions(open()))
      await t.test('every type of value', () => checkValues(open()))
      await t.test('integer dates', () =>
        checkIntegerDates(open({ timestampFormat: 'unixepoch-ms' })),
      )
    })
  }
  await t.test('prismaAdapter checks its arguments at once', () => {
    for (const given of [[{}], [handle, { timestampFormat: 'unix' }], [handle, { url: '' }]])
      assert.throws(() => prismaAdapter(...given), { code: 'ERR_INVALID_ARGUMENT' })
  })
})

/** @typedef {import('@prisma/client').PrismaClient} PrismaClient */

/** @param {PrismaClient} db */
async function checkErrors(db) {
  const addOrphan = () => db.player.create({ data: { teamId: 99 } })
  await db.team.create({ data: { name: 'red', players: { create: [{}] } } })

  await assert.rejects(db.team.create({ data: { name: 'red' } }), { code: 'P2002' })
  await assert.rejects(addOrphan(), { code: 'P2003' })
  await assert.rejects(db.sample.findMany(), { code: 'P2021' })
  await db.$executeRaw`CREATE TABLE Sample (id)`
  await assert.rejects(db.sample.findMany(), { code: 'P2022' })
  await db.$executeRaw`DROP TABLE Sample`
  const deferred = db.$transaction([db.$executeRaw`PRAGMA defer_foreign_keys = ON`, addOrphan()])
  // Prisma converts no error of a commit, on a file either.
  await assert.rejects(deferred, { code: 'SQLITE_CONSTRAINT' })

  await db.$disconnect()
  assert.equal(await db.player.count(), 1)
}

/** @param {PrismaClient} db */
async function checkTransactions(db) {
  const addNumbered = async (tx) => tx.team.create({ data: { name: `${await tx.team.count()}` } })
  const addAndFail = (tx) => addNumbered(tx).then(() => assert.fail('undone'))

  await db.$transaction(async (tx) => {
    await addNumbered(tx)
    await assert.rejects(tx.$transaction(addAndFail), /undone/)
    assert.deepEqual([await tx.team.count(), await db.team.count()], [2, 1])
    await assert.rejects(db.$transaction(addNumbered, { maxWait: 20 }), { code: 'P2028' })
  })
  await assert.rejects(db.$transaction(addAndFail), /undone/)
  await Promise.all(Array.from({ length: 5 }, () => db.$transaction(addNumbered)))

  assert.equal(await db.team.count(), 7)
}

/** @param {PrismaClient} db */
async function checkValues(db) {
  await db.$executeRaw`CREATE TABLE Sample (id INTEGER PRIMARY KEY, large BIGINT, ratio REAL,
    price DECIMAL, isSold BOOLEAN, picture BLOB, details JSONB)`
  const common = { large: 2n ** 63n - 1n, picture: Uint8Array.of(0, 255) }
  for (const data of [
    { ...common, id: 1, ratio: 0.5, price: 1.25, isSold: true, details: { a: [1] } },
    { ...common, id: 2, ratio: 2, price: 3, isSold: false, details: 7 },
  ]) {
    const created = await db.sample.create({ data })
    const [raw] = await db.$queryRaw`SELECT * FROM Sample WHERE id = ${data.id}`

    for (const row of [created, raw]) assert.deepEqual({ ...row, price: Number(row.price) }, data)
  }
  assert.deepEqual(await db.$queryRaw`SELECT count(*) AS count FROM Sample`, [{ count: 2n }])
}

/** @param {PrismaClient} db */
async function checkIntegerDates(db) {
  const founded = new Date('2100-01-01')
  await db.$executeRaw`INSERT INTO Team (name, founded) VALUES ('future', ${founded.getTime()})`

  await db.team.deleteMany({ where: { name: 'future', founded: { lt: new Date('2099-01-01') } } })

  assert.deepEqual((await db.team.findUnique({ where: { name: 'future' } })).founded, founded)
}
