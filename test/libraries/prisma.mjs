import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import { test } from 'node:test'
import { PrismaLibSql } from '@prisma/adapter-libsql'

import { run, scratch, served } from './cluster.mjs'

const schema = `
generator client {
  provider = "prisma-client-js"
  output   = "prisma"
}
datasource db {
  provider = "sqlite"
}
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
}`

async function generateClient() {
  const file = path.join(scratch, 'schema.prisma')
  const program = path.join(import.meta.dirname, 'node_modules/prisma/build/index.js')
  // Generating needs no schema engine, which Prisma would otherwise download.
  const offline = { CHECKPOINT_DISABLE: '1', PRISMA_SCHEMA_ENGINE_BINARY: process.execPath }
  writeFileSync(file, schema)
  await run(program, ['generate', `--schema=${file}`], offline)
  return createRequire(import.meta.url)(path.join(scratch, 'prisma')).PrismaClient
}

test('Prisma', async (t) => {
  const [PrismaClient, { config, client }] = await Promise.all([generateClient(), served('prisma')])
  const db = new PrismaClient({ adapter: new PrismaLibSql(config) })
  t.after(() => db.$disconnect())
  await client.executeMultiple(`
    CREATE TABLE Team (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE, founded DATETIME);
    CREATE TABLE Player (id INTEGER PRIMARY KEY AUTOINCREMENT, teamId INTEGER REFERENCES Team)`)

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
})
