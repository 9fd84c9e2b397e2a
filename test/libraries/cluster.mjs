// A `clustor dev` of three nodes with keys, and a database and a `clustor sql serve` for each library.
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { after } from 'node:test'
import { promisify } from 'node:util'
import { createClient } from '@libsql/client'

import { Client } from '../../dist/lib/client.js'
import { defineDatabase, sqlClient } from '../../dist/lib/sqlite.js'
import { freePortRange, TestCluster } from '../../dist/lib/testing.js'
import { keepingLeader } from '../../dist/test/cluster/command.js'

const main = path.join(import.meta.dirname, '../../dist/src/cli/main.js')
const children = []
const token = crypto.randomUUID()

/** Inside this package, so that generated files can import the libraries. */
export const scratch = mkdtempSync(path.join(import.meta.dirname, '.scratch-'))

after(async () => {
  await cluster.close()
  for (const child of children.toReversed()) {
    if (child.exitCode === null && child.kill('SIGINT')) await once(child, 'exit')
  }
})
// A failed import skips the hook above.
process.on('exit', () => {
  for (const child of children) child.kill('SIGINT')
  rmSync(scratch, { recursive: true })
})

/** Starts a program that runs until the tests end. @returns its first line that matches. */
export async function start(file, words, { environment = {}, pattern = /^/ } = {}) {
  const env = { ...process.env, ...environment }
  const child = spawn(process.execPath, [file, ...words], {
    env,
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  children.push(child)
  for await (const line of createInterface(child.stdout)) if (pattern.test(line)) return line
  throw new Error(`${words.join(' ')} has ended`)
}

export async function run(file, words, environment = {}) {
  const env = { ...process.env, ...environment }
  return (await promisify(execFile)(process.execPath, [file, ...words], { env, timeout: 120_000 }))
    .stdout
}

const dev = ['dev', '--aead', '--json', `--port=${await freePortRange(30)}`]
const { nodes } = JSON.parse(await start(main, dev, keepingLeader))
const endpoints = nodes.map(({ client }) => client)
const where = ['--endpoints', endpoints.join()]

export const nodeProcessIds = nodes.map(({ pid }) => pid)
export const cluster = await Client.connect({ endpoints })

/** The handle of a new database. */
export async function createDatabase(name) {
  await run(main, ['sql', 'create', name, ...where])
  return cluster.machine(name, defineDatabase({}))
}

/**
 * Opens a node in this process, until the test ends.
 * @param {import('node:test').TestContext} t
 * @param {object} [options] those of `defineDatabase`
 * @returns {Promise<object>} the handle of its empty database
 */
export async function embeddedDatabase(t, options = {}) {
  const app = defineDatabase(options)
  const own = await TestCluster.start({ names: ['n1'], machines: { app } })
  t.after(() => own.remove())
  return own.node('n1').replicate('default', app)
}

/** The clients that a library can be given. */
export const clientKinds = ['@libsql/client', 'sqlClient']

/** A new database behind a port of its own, and a client of the given kind. */
export async function served(prefix, kind = clientKinds[0]) {
  const name = `${prefix}-${clientKinds.indexOf(kind)}`
  const handle = await createDatabase(name)
  const words = ['sql', 'serve', name, '--listen=127.0.0.1:0', '--json', ...where]
  const { url } = JSON.parse(
    await start(main, words, { environment: { CLUSTOR_SQL_TOKEN: token } }),
  )
  const config = { url, authToken: token }
  const client = kind === 'sqlClient' ? sqlClient(handle) : createClient(config)
  const valueOf = async (...statement) => (await client.execute(...statement)).rows[0][0]
  return { name, handle, config, client, valueOf }
}

export async function killLeaderOf(partition) {
  for (const { client, pid } of nodes) {
    const asked = await Client.connect({ endpoints: [client] })
    const { partitions } = await asked.status().finally(() => asked.close())
    if (partitions.some((each) => each.partition === partition && each.role === 'leader'))
      return process.kill(pid, 'SIGKILL')
  }
  throw new Error(`${partition} has no leader`)
}
