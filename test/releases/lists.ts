import { existsSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'

import type { Build, Environment } from './build.js'

type Tables = Readonly<Record<string, object | undefined>>

const spy = `--import=${new URL('spy.js', import.meta.url).href}`

/** The modules that hold the tables of options, and the names of those tables. */
const optionTables: readonly (readonly [owner: string, file: string, table: string])[] = [
  ['clustor', 'dist/src/config/options.js', 'optionTable'],
  ['clustor', 'dist/src/config/options/retired.js', 'retiredRows'],
  ['clustor', 'dist/src/config/node-config.js', 'settingTable'],
  ['craton', 'src/services/craton/dist/server/config/config-keys.js', 'configKeys'],
  ['ceptra', 'src/services/ceptra/dist/boot/environment.js', 'variables'],
  ['ceptra', 'src/services/ceptra/dist/engine/settings.js', 'settingTable'],
  ['caxton', 'src/services/caxton/dist/config/settings.js', 'settings'],
]

/** Every option, setting and variable that a build accepts: `clustor segmentBytes`. */
export async function listOptions(build: Build): Promise<string[]> {
  const lines: string[] = []
  for (const [owner, file, name] of optionTables.filter(([, file]) => build.has(file))) {
    const table = (await build.import<Tables>(file))[name]
    if (table === undefined) throw new Error(`${file} does not export ${name}`)
    const keys = name === 'configKeys' ? keysOfSections(table) : Object.keys(table)
    lines.push(...keys.map((key) => `${owner} ${key}`))
  }
  return sorted(lines)
}

/** Every command of a build's programs, with its flags and their choices: `clustor start --config`. */
export async function listFlags(build: Build): Promise<string[]> {
  const lines: string[] = []
  for (const program of build.packages.flatMap(({ manifest }) => Object.keys(manifest.bin))) {
    const env = { NODE_OPTIONS: spy, SPY_FLAGS: program }
    const printed = await build.run(`${program} --help`, { cwd: tmpdir(), env })
    if (!printed.startsWith(`${program}\n`)) throw new Error(`no flags found in ${program}`)
    lines.push(...printed.trimEnd().split('\n'))
  }
  return sorted(lines)
}

/** The variables that make a server write its routes to a file. */
export const spyingOnRoutes = (file: string): Environment => ({
  NODE_OPTIONS: spy,
  SPY_ROUTES: file,
})

/** The routes in that file: `GET /v1/status`. */
export const listRoutes = (file: string): string[] =>
  existsSync(file) ? sorted(readFileSync(file, 'utf8').trimEnd().split('\n')) : []

const keysOfSections = (sections: object): string[] =>
  Object.entries(sections).flatMap(([section, keys]) =>
    Object.keys(keys as object).map((key) => `${section}.${key}`),
  )

const sorted = (lines: readonly string[]): string[] => [...new Set(lines)].sort()
