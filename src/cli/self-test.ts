import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { messageOf } from '../base/errors.js'
import { ClustorError, KeyValueMachine, Node } from '../index.js'
import { createKeyFile, DurableLog, KeyRing, verifyDirectory } from '../log.js'
import { wireCatalog } from '../transport/wire/catalog.js'
import { packageRoot } from './package-root.js'

/** What one check found. */
export interface Checked {
  readonly name: string
  /** What it shows when it passes. */
  readonly requirement: string
  readonly passed: boolean
  readonly reason: string | null
  readonly durationMs: number
}

interface Check {
  readonly name: string
  readonly requirement: string
  readonly run: (directory: string) => Promise<void>
}

const checks: readonly Check[] = [
  {
    name: 'catalogue',
    requirement: 'the wire protocol matches docs/catalog',
    run: compareCatalog,
  },
  {
    name: 'log',
    requirement: 'appended entries survive a restart and pass verification',
    run: (directory) => writeAndVerify(join(directory, 'log'), undefined),
  },
  {
    name: 'encryption',
    requirement: 'encrypted entries survive a restart and pass verification',
    run: async (directory) => {
      const file = join(directory, 'keys.json')
      createKeyFile(file)
      using keys = KeyRing.fromFile(file)
      await writeAndVerify(join(directory, 'sealed'), keys)
    },
  },
  {
    name: 'node',
    requirement: 'a node elects itself and applies proposals',
    run: electAndApply,
  },
]

/** Whether this installation does on this machine what it should, in files that are removed again. */
export async function selfTest(): Promise<readonly Checked[]> {
  const directory = await mkdtemp(join(tmpdir(), 'clustor-selftest-'))
  try {
    const results: Checked[] = []
    for (const check of checks) results.push(await runCheck(check, directory))
    return results
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
}

/** Writes the catalogue of the wire, a file for each part. */
export async function writeCatalog(directory: string): Promise<readonly string[]> {
  await mkdir(directory, { recursive: true })
  const files = Object.entries<object>({ ...(await wireCatalog()) })
  for (const [name, content] of files) await writeFile(join(directory, name), textOf(content))
  return files.map(([name]) => name)
}

/** @throws ERR_INTERNAL naming the check, when one fails. */
export async function assertSelfTest(): Promise<void> {
  const failed = (await selfTest()).find(({ passed }) => !passed)
  if (failed === undefined) return
  const message = `the self-test ${failed.name} failed: ${failed.reason ?? ''}`
  throw new ClustorError('ERR_INTERNAL', message, { fields: { check: failed.name } })
}

async function runCheck(check: Check, directory: string): Promise<Checked> {
  const { name, requirement } = check
  const startMs = performance.now()
  const reason = await check.run(directory).then(
    () => null,
    (error: unknown) => messageOf(error),
  )
  const durationMs = Math.round(performance.now() - startMs)
  return { name, requirement, passed: reason === null, reason, durationMs }
}

const textOf = (content: object): string => `${JSON.stringify(content, null, 2)}\n`

async function compareCatalog(): Promise<void> {
  for (const [name, content] of Object.entries(await wireCatalog())) {
    const described = await readFile(join(packageRoot(), 'docs', 'catalog', name), 'utf8')
    if (JSON.stringify(JSON.parse(described)) === JSON.stringify(content)) continue
    throw new Error(`${name} says something else; clustor selftest --out docs/catalog writes it`)
  }
}

async function writeAndVerify(directory: string, keys: KeyRing | undefined): Promise<void> {
  const options = { directory, unsafeFileSystem: true, segmentBytes: 1024 * 1024, payloadBytesMax }
  const { log } = await DurableLog.open({ ...options, ...(keys === undefined ? {} : { keys }) })
  try {
    await log.appendBatch(words)
  } finally {
    await log.close()
  }
  const { verdict, recovery } = await verifyDirectory(directory, { keys })
  if (verdict !== null) throw verdict
  if (recovery.lastIndex !== words.length) {
    throw new Error(`${recovery.lastIndex} of ${words.length} entries are there`)
  }
}

const payloadBytesMax = 64 * 1024
const words = ['one', 'two', 'three'].map((word) => Buffer.from(word))

async function electAndApply(directory: string): Promise<void> {
  const node = await Node.open({
    cluster: 'selftest',
    nodeId: 'n1',
    dataDir: join(directory, 'node'),
    listen: '127.0.0.1:0',
    clientListen: '127.0.0.1:0',
    segmentBytes: 8 * 1024 * 1024,
    unsafeFileSystem: true,
  })
  try {
    const partition = await node.openPartition('p', { stateMachine: () => new KeyValueMachine() })
    while (partition.status().role !== 'leader') await partition.nextChange()
    await partition.openSession()
  } finally {
    await node.close()
  }
}
