// Bundles the compiled engine from dist/src into dist/lib, which the package's entries and the command load: Node.js takes a
// millisecond for each module, and the engine has over 500. The entries share their chunks, so every class exists once.

import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import path from 'node:path'
import { rolldown } from 'rolldown'
import { packageRoot } from './steps.mjs'

const source = path.join(packageRoot, 'dist', 'src')
const target = path.join(packageRoot, 'dist', 'lib')
const { exports } = JSON.parse(readFileSync(path.join(packageRoot, 'package.json'), 'utf8'))
const entries = [
  ...Object.values(exports).flatMap(
    (entry) => /^\.\/dist\/lib\/(.*)\.js$/.exec(entry.default)?.[1] ?? [],
  ),
  'cli/context',
  'cli/register/thread',
  'cli/run',
  'node/thread-main',
]

const bundle = await rolldown({
  input: Object.fromEntries(entries.map((name) => [name, path.join(source, `${name}.js`)])),
  cwd: source,
  platform: 'node',
  external: /^[^./](?!:)/,
  tsconfig: false,
  treeshake: false,
  logLevel: 'silent',
})
const { output } = await bundle.generate({
  format: 'esm',
  // As deep as src/native/package-files.ts, whose relative URLs must hold, and which recognizes this name.
  chunkFileNames: 'chunks/clustor-[name].js',
  minifyInternalExports: false,
  comments: false,
})
await bundle.close()

// Programs that are starting may be reading these files, so each is replaced whole, and only if it has changed.
const files = new Map(output.map(({ fileName, code }) => [path.join(target, fileName), code]))
for (const [file, code] of files) {
  if (existsSync(file) && readFileSync(file, 'utf8') === code) continue
  mkdirSync(path.dirname(file), { recursive: true })
  writeFileSync(`${file}.${process.pid}`, code)
  renameSync(`${file}.${process.pid}`, file)
}
for (const name of readdirSync(target, { recursive: true })) {
  const file = path.join(target, name)
  if (file.endsWith('.js') && !files.has(file)) rmSync(file)
}
