// Compiles TypeScript into the `dist` folder of each package: `node scripts/compile.mjs` all of them, `node scripts/compile.mjs .`
// the package clustor alone. What has not changed is not compiled again. Outputs whose source is gone are removed, so that a
// renamed test does not run twice. `--unchecked` compiles the engine without its tests and its types, whose packages `npm start` leaves out.

import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { packageRoot, workspaces } from './steps.mjs'

const bundleFolders = ['lib', 'console'].map((name) => path.join(packageRoot, 'dist', name))
const isUnchecked = process.argv.includes('--unchecked')
const wanted = isUnchecked ? ['.'] : process.argv.slice(2)
const projects = wanted.length > 0 ? wanted : ['.', ...workspaces()]
for (const project of projects) {
  const folder = path.join(packageRoot, project)
  removeStale(path.join(folder, 'dist'), folder)
}
if (!existsSync(path.join(packageRoot, 'dist'))) console.log('clustor: compiling TypeScript')
const compiler = path.join(packageRoot, 'node_modules', 'typescript-7', 'bin', 'tsc')
// The next checked build must not take these outputs for its own.
if (isUnchecked) rmSync(path.join(packageRoot, 'dist', 'tsconfig.tsbuildinfo'), { force: true })
const words = isUnchecked ? ['-p', 'scripts/tsconfig.unchecked.json'] : ['-b', ...projects]
// Left alone, the compiler takes over 2 GB: each of its threads has its own types, and Go lets its heap double.
const memoryBytes = Math.min(os.totalmem(), process.constrainedMemory() || Infinity)
if (memoryBytes < 3.5 * 2 ** 30) words.push('--singleThreaded')
const run = spawnSync(process.execPath, [compiler, ...words], {
  cwd: packageRoot,
  env: { GOMEMLIMIT: String(Math.floor(memoryBytes / 2)), ...process.env },
  stdio: 'inherit',
})
process.exitCode = run.status ?? 1
if (run.status === 0 && projects.includes('.')) {
  await Promise.all([import('./bundle-engine.mjs'), import('./bundle-console.mjs')])
}

function removeStale(outputFolder, sourceFolder) {
  if (!existsSync(outputFolder) || bundleFolders.includes(outputFolder)) return
  for (const entry of readdirSync(outputFolder, { withFileTypes: true })) {
    const output = path.join(outputFolder, entry.name)
    const source = path.join(sourceFolder, entry.name)
    if (entry.isDirectory()) removeStale(output, source)
    else if (isStale(source)) rmSync(output)
  }
}

function isStale(source) {
  const [, stem, ending] = source.match(/^(.*?)(\.d\.ts|\.js)$/) ?? []
  return ending !== undefined && !existsSync(`${stem}.ts`) && !existsSync(`${stem}.tsx`)
}
