/** The procedures of docs/specification.md, line by line as they stand there. */
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import type { Client } from '../../src/client.js'
import { until } from '../../src/testing.js'
import { clustor, ended } from '../cluster/command.js'
import { rot } from '../cluster/rot.js'
import { countRows, rowCount, StartedNodes, writeRows } from '../cluster/started-nodes.js'
import type { Name } from '../cluster/started-nodes.js'
import { readProjectFile } from '../house/project.js'

const three = ['n1', 'n2', 'n3'] as const
const one = ['n1'] as const

interface Stage {
  readonly nodes: StartedNodes
  /** Runs the next block of the procedure; nodes that it starts get the flags. @returns what its commands printed. */
  readonly follow: (...flags: readonly string[]) => Promise<string>
}

interface Situation {
  readonly members: readonly Name[]
  /** Of the first start alone. */
  readonly flags?: (directory: string) => readonly string[]
  /** Begins with a running cluster that holds some rows, which have to be there afterwards. */
  readonly run: (t: ExecutionContext, stage: Stage) => Promise<void>
}

const situations: Readonly<Record<string, Situation>> = {
  'Cold start': {
    members: three,
    run: async (t, { nodes, follow }) => {
      await nodes.killAll()
      t.regex(await follow(), /n3 +3 +active/)
    },
  },
  'Volume snapshots': {
    members: three,
    run: async (t, { nodes, follow }) => {
      await follow()
      await nodes.ask(three, writeRows)
      await nodes.untilCaughtUp()
      await follow()
      await nodes.untilRepaired('n3', 'default')
      t.true(hasDamaged(nodes, 'n3'))
    },
  },
  'Control-plane outage': {
    members: three,
    run: async (t, { nodes, follow }) => {
      await Promise.all([nodes.kill('n2'), nodes.kill('n3')])
      t.regex(
        await follow(),
        /\(ERR_CONTROL_UNAVAILABLE\).*cannot reach n2 and n3, .*_control have lost quorum/s,
      )
      t.regex(await follow(), /n2 is drained/)
    },
  },
  'Lost quorum': {
    members: three,
    run: async (t, { nodes, follow }) => {
      await nodes.untilCaughtUp()
      await Promise.all([nodes.kill('n2'), nodes.kill('n3')])
      t.regex(await follow(), /is the only voter.*n3 has left/s)
    },
  },
  'WAL repair': {
    members: three,
    run: async (t, { nodes, follow }) => {
      await nodes.corrupt('n3', { default: 'k7' })
      t.regex(await follow(), /ERR_LOG_CORRUPT/)
      await until(async () =>
        (await nodes.command(['repair', '--json'], ['n3'])).stdout.includes('"done"'),
      )
      t.true(hasDamaged(nodes, 'n3'))
      await follow()
      t.false(hasDamaged(nodes, 'n3'))
    },
  },
  Quarantine: {
    members: one,
    flags: () => ['--scrub-interval-ms=1s', '--scrub-pass-ms=1s'],
    run: async (t, { nodes, follow }) => {
      await nodes.ask(one, writeBulk)
      rot(join(nodes.dataDir('n1'), 'default'), 'bulk-0')
      await until(async () => (await nodes.status('n1')).role === 'stopped')
      t.regex(await follow(), /default stopped on n1.*ERR_LOG_QUARANTINED/)
    },
  },
  'Catastrophic recovery': {
    members: one,
    flags: (directory) => [`--backup-to=${directory}/backup`],
    run: async (t, { nodes, follow }) => {
      t.is((await nodes.command(['backup', 'create'], one)).code, 0)
      await nodes.killAll()
      nodes.wipe('n1')
      await follow('--cluster=restored')
    },
  },
  'Disk hygiene': {
    members: one,
    flags: () => ['--log-keep-bytes=0'],
    run: async (t, { nodes, follow }) => {
      const firstIndex = async (): Promise<unknown> =>
        Reflect.get(await nodes.status('n1'), 'firstIndex')
      await nodes.ask(one, writeBulk)
      t.is(await firstIndex(), 1)
      await follow()
      t.not(await firstIndex(), 1)
    },
  },
}

const [, chapter = ''] = readProjectFile('docs/specification.md').split('\n## Procedures\n')
const [, ...sections] = chapter.split('\n### ')
const procedures = new Map(
  sections.map((section) => [
    section.slice(0, section.indexOf('\n')),
    [...section.matchAll(/```sh\n(.*?)\n```/gs)].map(([, block = '']) => block.split('\n')),
  ]),
)

test('every procedure of the page has its situation here', (t) => {
  t.deepEqual([...procedures.keys()], Object.keys(situations))
})

for (const [title, { members, flags, run }] of Object.entries(situations)) {
  test(title, async (t) => {
    const nodes = await StartedNodes.create(t)
    const blocks = [...(procedures.get(title) ?? [])]
    await Promise.all(members.map((name) => nodes.start(name, members, flags?.(nodes.directory))))
    await nodes.writeEverywhere(members)
    const follow = async (...more: readonly string[]): Promise<string> => {
      const start = (name: Name): Promise<void> => nodes.start(name, members, more)
      let printed = ''
      for (const line of blocks.shift() ?? []) printed += await type(line, nodes, start)
      return printed
    }

    await run(t, { nodes, follow })

    t.deepEqual(blocks, [])
    t.is(await nodes.ask(members, countRows), rowCount)
    await nodes.ask(members, writeRows)
  })
}

/** Types a line on the machines that its comment names. @throws when it ends otherwise than the comment says. */
async function type(
  line: string,
  nodes: StartedNodes,
  start: (name: Name) => Promise<void>,
): Promise<string> {
  const [command = '', comment = ''] = line.split(/ +# /)
  const [machines = '', exitCode = '0'] = comment.split(', exit code ')
  let printed = ''
  for (const name of machines.split(' ') as Name[]) {
    const environment = { CLUSTOR_DATA_DIR: nodes.dataDir(name) }
    const here = command
      .replaceAll('/srv', nodes.directory)
      .replaceAll('/var/lib/clustor', nodes.dataDir(name))
    const [program = '', ...words] = here.split(' ')
    // systemctl does not wait either; a node that fails to start fails the next line.
    if (command === 'systemctl start clustor') start(name).catch(() => undefined)
    else if (command === 'systemctl stop clustor') await nodes.kill(name, 'SIGTERM')
    else {
      const { code, stdout, stderr } = await (program === 'clustor'
        ? clustor(words, { environment })
        : ended(spawn(program, words)))
      printed += stdout + stderr
      if (code !== Number(exitCode)) throw new Error(`${line}: exit code ${code}\n${printed}`)
    }
  }
  return printed
}

/** Fills a few segments, and leaves no row. */
async function writeBulk(client: Client): Promise<void> {
  const store = client.keyValue('default')
  for (let at = 0; at < 12; at++) {
    await store.put(`bulk-${at}`, randomBytes(300_000))
    await store.delete(`bulk-${at}`)
  }
}

const hasDamaged = (nodes: StartedNodes, name: Name): boolean =>
  readdirSync(nodes.dataDir(name)).some((each) => each.startsWith('damaged-'))
