// Bundles the console for browsers into dist/console: `npm run build` runs it after the compiler.

import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'
import { packageRoot } from './steps.mjs'

const source = path.join(packageRoot, 'src', 'console')
const output = path.join(packageRoot, 'dist', 'console')

mkdirSync(output, { recursive: true })
copyFileSync(path.join(source, 'index.html'), path.join(output, 'index.html'))
await build({
  entryPoints: {
    console: path.join(source, 'main.tsx'),
    theme: path.join(source, 'theme.tsx'),
  },
  outdir: output,
  bundle: true,
  minify: true,
  format: 'iife',
  target: 'es2022',
  jsx: 'automatic',
  jsxImportSource: 'preact',
  legalComments: 'none',
})
await build({
  entryPoints: [path.join(source, 'style.css')],
  outfile: path.join(output, 'console.css'),
  minify: true,
})

// Compressed here, so that a node spends nothing on it.
for (const name of ['index.html', 'console.css', 'console.js', 'theme.js']) {
  const file = path.join(output, name)
  writeFileSync(`${file}.gz`, gzipSync(readFileSync(file), { level: 9 }))
}

// The bundled libraries are not installed with the package, so their notices travel beside the bundle.
const notices = ['preact', '@preact/signals', '@preact/signals-core', 'uplot'].map(
  (name) =>
    `${name}\n\n${readFileSync(path.join(packageRoot, 'node_modules', name, 'LICENSE'), 'utf8')}`,
)
writeFileSync(path.join(output, 'LICENSES.txt'), notices.join('\n'))
