/** The shop's transaction in Prisma. The same code runs on SQLite and on PostgreSQL. */
import { execFile } from 'node:child_process'
import { mkdir, writeFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import path from 'node:path'
import { promisify } from 'node:util'

import { ClustorError, messageOf } from '../../src/base/errors.js'
import { anyOf, shopCounts } from './shop.js'
import type { Dialect } from './shop.js'

type Model = Record<
  'findUniqueOrThrow' | 'update' | 'create',
  (query: object) => Promise<{ id: number; price: number }>
>

interface PrismaClient {
  $transaction(
    work: (tx: Record<'products' | 'orders' | 'payments', Model>) => Promise<void>,
  ): Promise<void>
}

const schemaOf = (dialect: Dialect): string => `
  generator client {
    provider = "prisma-client-js"
    output   = "client"
  }
  datasource db {
    provider = "${dialect === 'pg' ? 'postgresql' : 'sqlite'}"
  }
  model products {
    id    Int    @id @default(autoincrement())
    name  String
    price Int
    stock Int
  }
  model orders {
    id      Int @id @default(autoincrement())
    buyer   Int
    product Int
    total   Int
  }
  model payments {
    id       Int @id @default(autoincrement())
    purchase Int
    amount   Int
  }`

/** The generated client must be able to resolve Prisma's packages. */
const directoryOf = (dialect: Dialect): string =>
  path.resolve('node_modules/.cache/clustor-bench', dialect)

/** @throws ERR_INVALID_ARGUMENT */
export async function generatePrismaClient(dialect: Dialect, signal: AbortSignal): Promise<void> {
  const file = path.join(directoryOf(dialect), 'schema.prisma')
  // Generating needs no schema engine, which Prisma would otherwise download.
  const offline = { CHECKPOINT_DISABLE: '1', PRISMA_SCHEMA_ENGINE_BINARY: process.execPath }
  try {
    const program = createRequire(path.resolve('package.json')).resolve('prisma/build/index.js')
    await mkdir(path.dirname(file), { recursive: true })
    await writeFile(file, schemaOf(dialect))
    const options = { env: { ...process.env, ...offline }, signal }
    await promisify(execFile)(process.execPath, [program, 'generate', `--schema=${file}`], options)
  } catch (cause) {
    signal.throwIfAborted()
    const message = `cannot generate Prisma's client; run npm install prisma@7 @prisma/client@7 @prisma/adapter-libsql@7 @prisma/adapter-pg@7 in the working directory (${messageOf(cause)})`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { cause })
  }
}

export function prismaPurchase(dialect: Dialect, adapter: object): () => Promise<void> {
  const generated = createRequire(import.meta.url)(path.join(directoryOf(dialect), 'client')) as {
    PrismaClient: new (options: object) => PrismaClient
  }
  const transactionOptions = { maxWait: 60_000, timeout: 60_000 }
  const prisma = new generated.PrismaClient({ adapter, transactionOptions })
  return () =>
    prisma.$transaction(async (tx) => {
      const where = { id: anyOf(shopCounts.products) }
      const { id: product, price } = await tx.products.findUniqueOrThrow({ where })
      await tx.products.update({ where, data: { stock: { decrement: 1 } } })
      const order = { buyer: anyOf(shopCounts.users), product, total: price }
      const { id: purchase } = await tx.orders.create({ data: order })
      await tx.payments.create({ data: { purchase, amount: price } })
    })
}
