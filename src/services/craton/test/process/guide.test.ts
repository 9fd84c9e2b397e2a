import { execFile } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { ConfigError } from '../../server/config/config-keys.js'
import { loadConfig } from '../../server/config/config.js'
import type { Ended } from './harness.js'
import { Bench, data, freePorts } from './harness.js'

/** The document that the product keeps its word to; it lies beside the checkout. */
const guide = fileURLToPath(
  new URL('../../../../../../../shared/seeds/craton-operations-guide.md', import.meta.url),
)
const text = existsSync(guide) ? readFileSync(guide, 'utf8') : null

/** The commands of the guide in their order, each in one line. */
function commandsOf(document: string): string[] {
  const blocks = [...document.matchAll(/```bash\n([^]*?)```/g)].map(([, block = '']) => block)
  return blocks
    .flatMap((block) => block.replace(/\\\n\s*/g, '').split('\n'))
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'))
}

/** What belongs to the machine, or is shown as output. */
const others =
  /^(sudo |journalctl |iostat |ls |CRATON_\w+=|Usage:|Options:|-h, |-V, |--(config|node-id|bind|data-dir|cluster-peers|log-level) <)/

test('the configuration file of the guide is understood, every key of it', (t) => {
  if (text === null) {
    t.pass('the guide is not beside this checkout')
    return
  }
  const toml = /```toml\n([^]*?)```/.exec(text)?.[1] ?? ''
  const directory = path.dirname(fileURLToPath(import.meta.url))
  const file = path.join(directory, 'guide.toml')
  return writeFile(file, toml).then(() => {
    try {
      t.like(loadConfig(file, {}, {}), {
        limits: { max_streams_per_tenant: 100, max_batch_size: 10 * 1024 * 1024 },
        consensus: { election_timeout_min: 150 },
        encryption: { kms_provider: 'aws-kms' },
      })
    } catch (error) {
      t.fail(error instanceof ConfigError ? error.message : String(error))
    }
  })
})

test('the commands of the guide work in their order', async (t) => {
  if (text === null) {
    t.pass('the guide is not beside this checkout')
    return
  }
  const bench = await Bench.create(t)
  const node = await startNode(bench)
  const results: string[] = []
  for (const command of commandsOf(text)) {
    // Its servers are started by the tests of one node and of three.
    if (others.test(command) || /^craton-server (?!.*(--help|--validate))/.test(command)) continue
    const ended = await run(bench, node, command)
    results.push(`${ended.code} ${command}`)
    t.notRegex(ended.stderr, /unknown (command|option)|missing required/, command)
    t.is(ended.code, 0, `${command}\n${ended.stdout}${ended.stderr}`)
  }
  t.is(results.length, 25, results.join('\n'))
})

interface Node {
  readonly directory: string
  readonly ports: Readonly<Record<string, number>>
}

async function startNode(bench: Bench): Promise<Node> {
  const [api = 0, cluster = 0, front = 0, metrics = 0] = await freePorts(4)
  const directory = path.join(bench.directory, 'craton')
  const config = path.join(bench.directory, 'config.toml')
  await writeFile(
    config,
    `[server]\nbind_address = "127.0.0.1:${api}"\ncluster_address = "127.0.0.1:${cluster}"\nhttp_address = "127.0.0.1:${front}"\n[storage]\ndata_dir = "${directory}"\n[telemetry]\nmetrics_address = "127.0.0.1:${metrics}"\nlog_level = "error"\n`,
  )
  await bench.start(['--data-dir', directory, '--config', config])
  const node = { directory, ports: { 7000: api, 7001: cluster, 5432: front, 9090: metrics } }
  await mkdir(path.join(bench.directory, 'backups'))
  // The guide speaks of a tenant 123 with a table `records`, and of position 12345.
  const admin = (...args: string[]): Promise<Ended> => bench.run('craton-admin', args, env(bench))
  await admin('tenant', 'create', '--id', '123', '--name', 'shop')
  await admin('load', `${data}earthquakes.ndjson`, '--type', 'Quake', '--stream', 'net')
  await writeFile(
    path.join(bench.directory, '001_add_column.sql'),
    `CREATE TABLE records (id text PRIMARY KEY);
     CREATE RULE records AS ON INSERT TO events DO ALSO INSERT INTO records VALUES (NEW.id);
     ALTER TABLE records ADD COLUMN note text;`,
  )
  return node
}

/** No `--server`: commands find their node by its configuration, as on a machine of its own. */
const env = (bench: Bench): Record<string, string> => ({
  CRATON_CONFIG: path.join(bench.directory, 'config.toml'),
})

async function run(bench: Bench, node: Node, command: string): Promise<Ended> {
  const replaced = command
    .replaceAll('/tmp/', `${bench.directory}/`)
    .replace('s3://craton-backups/production/', `${bench.directory}/shipped --once`)
    .replace('--data-dir /var/lib/craton', (option) =>
      command.startsWith('craton-restore') ? `--data-dir ${bench.directory}/restored` : option,
    )
    .replaceAll('/var/lib/craton', node.directory)
    .replaceAll('/etc/craton/', `${bench.directory}/`)
    .replaceAll('/migrations/', `${bench.directory}/`)
    .replaceAll('/backups/', `${bench.directory}/backups/`)
    .replace('--position 12345', '--position 1234')
    .replace(/node\d:7001/g, `127.0.0.1:${node.ports['7001'] ?? 0}`)
    .replace(/localhost:(\d+)/g, (_, port: string) => `127.0.0.1:${node.ports[port] ?? 0}`)
  const [program = '', ...words] = replaced.split(' | ')[0]?.split(/\s+/) ?? []
  const args = words.map((word) => word.replaceAll('"', ''))
  const ended = program.startsWith('craton-')
    ? await bench.run(program, args, env(bench))
    : await curl(args)
  const wanted = /grep (?:-[iE]+ )?(?:"([^"]+)"|(\w+))$/.exec(replaced)
  if (wanted === null) return ended
  const pattern = new RegExp(wanted[1] ?? wanted[2] ?? '', 'i')
  return pattern.test(ended.stdout) ? ended : { ...ended, code: 1, stderr: `no ${String(pattern)}` }
}

const curl = (args: readonly string[]): Promise<Ended> =>
  new Promise((resolve) => {
    execFile('curl', ['-sf', ...args], (error, stdout, stderr) => {
      resolve({ code: error === null ? 0 : 1, stdout, stderr })
    })
  })
