import test from 'ava'
import { ownRoutes } from '../../src/admin/routes.js'
import type { AdminSubject } from '../../src/admin/subject.js'
import { CommandContext } from '../../src/cli/context.js'
import { describeCommands, flatten } from '../../src/cli/completion.js'
import { addBench } from '../../bench/command.js'
import { createProgram } from '../../src/cli/program.js'
import { run } from '../../src/cli/run.js'
import { settingNames } from '../../src/config/node-config.js'
import { optionNames } from '../../src/config/options.js'
import { reasonCodes } from '../../src/telemetry/reasons.js'
import { missingFrom, readProjectFile } from '../house/project.js'
import { quotedIn, seedRows } from './seed-rows.js'

const rows = seedRows(4).map(([described = '', here = '', shown = '', state = '']) => ({
  described,
  here,
  shown,
  state,
}))

const named = rows.flatMap(({ here, shown }) => quotedIn(`${here} ${shown}`))

const packageJson = JSON.parse(readProjectFile('package.json')) as {
  readonly exports: Readonly<Record<string, unknown>>
  readonly scripts: Readonly<Record<string, string>>
}

test('every row says whether it works, is done otherwise, or is not built', (t) => {
  for (const { described, shown, state } of rows) {
    t.true(['works', 'otherwise', 'not built'].includes(state), described)
    t.true(state === 'not built' || shown !== '', described)
  }
})

test('the commands, scripts and entries that the page names exist', (t) => {
  const commands = flatten(
    describeCommands(createProgram(CommandContext.of(process), run, [addBench])),
  )
  const typed = named.filter((name) => /^clustor \w/.test(name))
  const unknown = typed.filter(
    (name) =>
      !commands.some(({ path }) => path !== '' && `${name} `.startsWith(`clustor ${path} `)),
  )
  const scripts = named.flatMap((name) => /^npm run (\S+)/.exec(name)?.[1] ?? [])
  const entries = named.filter((name) => name.startsWith('clustor/'))

  t.deepEqual(unknown, [])
  t.deepEqual(missingFrom(scripts, Object.keys(packageJson.scripts)), [])
  t.deepEqual(
    missingFrom(
      entries.map((entry) => entry.replace('clustor', '.')),
      Object.keys(packageJson.exports),
    ),
    [],
  )
})

test('the routes, options and exports that the page names exist', (t) => {
  const routes = ownRoutes({} as AdminSubject).map(({ path }) => path)
  const exported = ['index', 'log', 'client', 'admin', 'security', 'snapshot', 'control']
    .map((entry) => readProjectFile(`src/${entry}.ts`))
    .join('\n')
  const names = named.filter((name) => /^[A-Za-z]+$/.test(name) && /[a-z][A-Z]|^[A-Z]/.test(name))

  t.deepEqual(
    missingFrom(
      named.filter((name) => name.startsWith('/')),
      routes,
    ),
    [],
  )
  t.deepEqual(
    names.filter(
      (name) =>
        !([...settingNames, ...optionNames] as string[]).includes(name) &&
        !new RegExp(`\\b${name}\\b`).test(exported),
    ),
    [],
  )
})

test('each part of the first specification links to what it became, and names reasons that exist', (t) => {
  for (const [part, became = '', reasons = ''] of seedRows(3)) {
    t.regex(became, /\]\(/, part)
    t.deepEqual(missingFrom(quotedIn(reasons), reasonCodes), [], part)
  }
})
