// npm run verify: the static checks. It changes no source, and reports everything that is wrong.
//   npm run verify -- --changed    ESLint and Prettier leave out most files that are as in the last release
// npm run fix: applies what ESLint can mend by itself, formats, and writes the generated parts of the docs.

import { readdirSync } from 'node:fs'
import path from 'node:path'
import { changedFiles, lastRelease } from './ci/changed-files.mjs'
import { packageRoot, runSteps } from './steps.mjs'
import { filesOf } from './suite/files.mjs'
import { largeHeap, styleChecks } from './suite/style-checks.mjs'

const cppFiles = filesBelow('native').filter((file) => /^(?!native.vendor).*\.(cc|h)$/.test(file))

const changed = process.argv.includes('--changed') ? changedFiles() : null

const fixes = [
  { name: 'routes, metrics and reasons', command: ['node', 'scripts/management-tables.mjs'] },
  { name: 'docs/reference/api', command: ['node', 'scripts/api-reference.mjs'] },
  {
    name: 'docs/catalog',
    command: ['node', 'dist/src/cli/main.js', 'selftest', '--out', 'docs/catalog'],
  },
  { name: 'deploy/grafana/clustor.json', command: ['node', 'scripts/dashboard.mjs'] },
  { name: 'eslint', command: ['eslint', '--fix', '.'], environment: largeHeap },
  { name: 'prettier', command: ['prettier', '--write', '--log-level', 'warn', '.'] },
  { name: 'clang-format', command: ['clang-format', '-i', ...cppFiles] },
]

const checks = [
  { name: 'compile', command: ['node', 'scripts/compile.mjs'] },
  ...styleChecks(changed),
  { name: 'clang-format', command: ['clang-format', '--dry-run', '--Werror', ...cppFiles] },
  {
    name: 'import table',
    command: [
      'depcruise',
      '--config',
      '.dependency-cruiser.mjs',
      'src',
      'examples',
      'bench',
      'test',
      'scripts',
    ],
  },
  // esbuild bundles the console without looking at its types.
  {
    name: 'types of the console',
    command: ['node', 'node_modules/typescript-7/bin/tsc', '-p', 'src/console'],
  },
  { name: 'dead code and dependencies', command: ['knip'] },
  {
    name: 'API reference',
    command: ['node', 'scripts/api-reference.mjs', '--check'],
    after: 'compile',
  },
  {
    name: 'specification',
    command: ['npm', 'run', '--silent', 'spec-sync-check'],
    after: 'compile',
  },
  { name: 'addon', command: ['node', 'scripts/build-native.cjs'] },
  {
    name: 'house rules and docs',
    command: ['node', 'scripts/test.mjs', '--no-build', ...filesOf('house')],
    after: 'addon',
    single: false,
  },
]

const fixing = process.argv.includes('--fix')
const steps = fixing ? fixes : checks
if (changed !== null && !fixing) {
  const reason = `unchanged since ${lastRelease()}; --all runs it`
  console.log(
    `- [skip] Prettier, and ESLint outside the engine's source, on older files (${reason})`,
  )
}
await runSteps(
  steps
    .filter((step) => step.name !== 'clang-format' || cppFiles.length > 0)
    .map((step) => ({ quiet: true, single: true, ...step })),
  fixing ? 1 : 2,
)

function filesBelow(folder) {
  return readdirSync(path.join(packageRoot, folder), { recursive: true }).map((name) =>
    path.join(folder, name),
  )
}
