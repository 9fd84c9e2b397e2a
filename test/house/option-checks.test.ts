import { readdirSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import { packageRoot, readProjectFile } from './project.js'

/** Types whose keys another list covers. */
const checkedOtherwise: Readonly<Record<string, readonly string[]>> = {
  'by the table of src/config': [
    ...['clustor ClientOptions', 'clustor NodeOptions', 'clustor ThreadNodeOptions'],
    ...['clustor LogOptions', 'clustor OpenLogOptions', 'clustor RewriteOptions'],
    ...['clustor MountOptions', 'clustor RetiredOptions', 'clustor TestClusterOptions'],
  ],
  'as part of a checked type': [
    ...['clustor MachineOptions', 'clustor SqliteMachineOptions', 'clustor RoutedOptions'],
    ...['clustor ForwardOptions', 'caxton SendOptions'],
  ],
  "by commander, as a command's flags": ['clustor EventOptions', 'clustor InputOptions'],
}

/** Their calls still ignore unknown keys. Do not add to this list. */
const unchecked = [
  // Fastify takes them, and has more options than the type names.
  'clustor AdminRouteOptions',
  // They are read inside the sandbox, which has no process to warn.
  'caxton AskOptions',
  'caxton FetchOptions',
  'caxton WaitOptions',
]

const products = ['craton', 'ceptra', 'caxton']

const filesBelow = (folder: string): string[] =>
  readdirSync(path.join(packageRoot, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => !/(^|\/)(dist|test|node_modules)\//.test(name))
    .map((name) => path.join(folder, name))

const namesIn = (owner: string, file: string, pattern: RegExp): string[] =>
  [...readProjectFile(file).matchAll(pattern)].map(([, name]) => `${owner} ${name}`)

/** The API reference lists the engine's exported types, and those that they refer to. */
const exported = new Set([
  ...filesBelow('docs/reference/api').flatMap((file) =>
    namesIn('clustor', file, /^#+ (\w+Options) (?:interface|type)/gm),
  ),
  ...products.flatMap((name) => namesIn(name, `src/services/${name}/index.ts`, /(\w+Options)\b/g)),
])

const listed = new Set(
  filesBelow('src')
    .filter((file) => file.endsWith('.ts'))
    .flatMap((file) => {
      const owner = /^src\/services\/(\w+)/.exec(file)?.[1] ?? 'clustor'
      return namesIn(owner, file, /[kK]eysOf<\s*(\w+)/g)
    }),
)

test('every exported options type of the four packages has a list of its keys, or is named here', (t) => {
  const named = [...Object.values(checkedOtherwise).flat(), ...unchecked]

  const withoutList = [...exported].filter((name) => !listed.has(name))

  t.deepEqual(withoutList.sort(), named.sort())
})
