import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { runInNewContext } from 'node:vm'
import test from 'ava'
import { build } from 'esbuild'
import { diskTmpdir } from '../../src/os/disk-tmpdir.js'
import { freeAddresses } from '../../src/cli/dev/free-ports.js'
import { toClustorError } from '../../src/native/native-error.js'
import { packageRoot } from '../house/project.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

/** Uses the addon, the optional packages, the console's files and the package's version. */
const application = `
  import { Node } from 'clustor'
  async function main() {
    const { listen, clientListen, adminListen } = JSON.parse(process.argv[2])
    const admin = { listen: [adminListen] }
    const node = await Node.open({ cluster: 'shop', nodeId: 'n1', dataDir: 'data', listen, clientListen, admin })
    try {
      const stateMachine = () => ({ apply: (batch) => batch.map(() => 'applied') })
      const orders = await node.openPartition('orders', { stateMachine })
      while (orders.status().role !== 'leader') await orders.nextChange()
      const { result } = await orders.propose(Buffer.from('5'))
      const page = await fetch('http://' + adminListen + '/console')
      const [, version] = /version="(.*?)"/.exec(await node.registry.metrics())
      console.log(result, page.status, version)
    } finally {
      await node.close()
    }
  }
  main().catch((error) => console.log(error.code, error.message))`

const database = `
  import { DatabaseSync } from 'node:sqlite'
  import { Node } from 'clustor'
  import { defineDatabase } from 'clustor/sqlite'
  async function main() {
    const { listen, clientListen } = JSON.parse(process.argv[2])
    const shop = defineDatabase({ connect: (file) => new DatabaseSync(file), queries: { two: (db) => db.prepare('SELECT 1 + 1 AS n').get().n } })
    const node = await Node.open({ cluster: 'shop', nodeId: 'n1', dataDir: 'data', listen, clientListen, machines: { shop } })
    const { queries } = await node.replicate('shop', shop)
    console.log('answer', await queries.two(), node.partition('shop').status().databaseFile.format)
    await node.close()
  }
  main().catch((error) => console.log(error.code, error.message))`

const manifest = readFileSync(path.join(packageRoot, 'package.json'), 'utf8')
const { version } = JSON.parse(manifest) as { version: string }

async function runBundle(directory: string, format: 'cjs' | 'esm', contents: string) {
  const outfile = path.join(directory, format === 'cjs' ? 'app.cjs' : 'app.mjs')
  const stdin = { contents, resolveDir: packageRoot }
  await build({ stdin, outfile, format, bundle: true, platform: 'node', logLevel: 'error' })
  const [addresses] = await freeAddresses(1)
  const run = spawnSync(process.execPath, [outfile, JSON.stringify(addresses)], {
    cwd: directory,
    encoding: 'utf8',
    env: {},
    timeout: 60_000,
  })
  return `${run.stdout}${run.stderr}`.trim()
}

for (const format of ['cjs', 'esm'] as const) {
  test(`${format}: a bundle runs a node with the package installed beside it`, async (t) => {
    const directory = temporaryDirectory(t)
    writeFileSync(path.join(directory, 'package.json'), '{ "name": "app", "version": "9.9.9" }')
    mkdirSync(path.join(directory, 'node_modules'))
    symlinkSync(packageRoot, path.join(directory, 'node_modules/clustor'), 'junction')

    t.is(await runBundle(directory, format, application), `applied 200 ${version}`)
  })

  test(`${format}: a bundle without the package says how to install it`, async (t) => {
    // Not temporaryDirectory, which may lie inside the checkout.
    const directory = mkdtempSync(path.join(diskTmpdir(), 'clustor-bundle-'))
    t.teardown(() => {
      rmSync(directory, { recursive: true })
    })

    const output = await runBundle(directory, format, application)

    t.regex(output, /^ERR_(NATIVE_UNAVAILABLE|PACKAGE_MISSING) .*npm install clustor/)
  })

  test(`${format}: a bundle of the client needs no package`, async (t) => {
    const client = "import { Client } from 'clustor/client'; console.log(typeof Client.connect)"

    t.is(await runBundle(temporaryDirectory(t), format, client), 'function')
  })
}

test('a bundle opens a database on the page store', async (t) => {
  const directory = temporaryDirectory(t)
  writeFileSync(path.join(directory, 'package.json'), '{ "name": "app" }')
  mkdirSync(path.join(directory, 'node_modules'))
  symlinkSync(packageRoot, path.join(directory, 'node_modules/clustor'), 'junction')

  t.regex(await runBundle(directory, 'cjs', database), /^answer 2 checksummed$/m)
})

test('an error of the addon keeps its code when it comes from another realm, as under Jest', (t) => {
  const foreign: unknown = runInNewContext(
    'Object.assign(new Error("held"), { code: "ERR_LOCKED" })',
  )

  t.like(toClustorError(foreign), { code: 'ERR_LOCKED', message: 'held' })
})
