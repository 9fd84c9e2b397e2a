// Bundles the console for browsers into dist/console: `npm run build` runs it after the compiler.

import { createHash } from 'node:crypto'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'
import { packageRoot } from './steps.mjs'

const source = path.join(packageRoot, 'src', 'console')
const target = path.join(packageRoot, 'dist', 'console')
const output = mkdtempSync(path.join(os.tmpdir(), 'clustor-console-'))
process.once('exit', () => rmSync(output, { recursive: true, force: true }))

const options = { bundle: true, minify: true, target: 'es2022', legalComments: 'none' }

// Each name has a hash of the content, so browsers keep the files and never mix those of two versions.
const { metafile } = await build({
  ...options,
  entryPoints: [path.join(source, 'main.tsx')],
  entryNames: '[name]-[hash]',
  outdir: output,
  format: 'esm',
  splitting: true,
  metafile: true,
  jsx: 'automatic',
  jsxImportSource: 'preact',
})
const head = await headOf(metafile.outputs)
const page = readFileSync(path.join(source, 'index.html'), 'utf8')
writeFileSync(
  path.join(output, 'index.html'),
  page.replace(/<!--.*-->/, () => head),
)

// Compressed here, so that a node spends nothing on it.
for (const name of readdirSync(output)) {
  const file = path.join(output, name)
  writeFileSync(`${file}.gz`, gzipSync(readFileSync(file), { level: 9 }))
}

// The bundled libraries are not installed with the package, so their notices travel beside the bundle.
const notices = ['preact', '@preact/signals', '@preact/signals-core', 'uplot'].map(
  (name) =>
    `${name}\n\n${readFileSync(path.join(packageRoot, 'node_modules', name, 'LICENSE'), 'utf8')}`,
)
writeFileSync(path.join(output, 'LICENSES.txt'), notices.join('\n'))

// Nodes that are running may be serving an identical bundle.
if (!existsSync(target) || digestOf(target) !== digestOf(output)) {
  rmSync(target, { recursive: true, force: true })
  mkdirSync(target)
  cpSync(output, target, { recursive: true })
}

/** @param {string} folder */
function digestOf(folder) {
  const hash = createHash('sha256')
  for (const name of readdirSync(folder).sort())
    hash.update(name).update(readFileSync(path.join(folder, name)))
  return hash.digest('hex')
}

/** Styles and theme are inline, so that the first paint waits for no second request. */
async function headOf(outputs) {
  const [main, { imports }] = Object.entries(outputs).find(([, { entryPoint }]) =>
    entryPoint?.endsWith('main.tsx'),
  )
  const shared = imports.filter(({ kind }) => kind === 'import-statement')
  const address = (file) => `console/${path.basename(file)}`
  const [theme, style] = await Promise.all(['theme.tsx', 'style.css'].map(minified))
  const hash = createHash('sha256').update(theme).digest('base64')
  const policy = `default-src 'self'; script-src 'self' 'sha256-${hash}'; img-src 'self' data:; style-src 'unsafe-inline'`
  return [
    `<meta http-equiv="content-security-policy" content="${policy}" />`,
    `<script type="module" src="${address(main)}"></script>`,
    ...shared.map((each) => `<link rel="modulepreload" href="${address(each.path)}" />`),
    `<script>${theme}</script>`,
    `<style>${style}</style>`,
  ].join('\n')
}

async function minified(name) {
  const { outputFiles } = await build({
    ...options,
    entryPoints: [path.join(source, name)],
    write: false,
  })
  return outputFiles[0].text
}
