// Packs a product for npm:  node scripts/pack-product.mjs craton|ceptra|caxton [FOLDER]
// In the checkout a product names the engine by a path. Its tarball must name a version, or nobody else could install it.

import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { packageRoot } from './steps.mjs'

const [product, folder = 'artifacts'] = process.argv.slice(2)
if (product === undefined) throw new Error('name a product: craton, ceptra or caxton')
const { version } = JSON.parse(readFileSync(path.join(packageRoot, 'package.json'), 'utf8'))
const out = path.resolve(folder)
const stage = mkdtempSync(path.join(tmpdir(), 'pack-product-'))
const npm = (...words) => execFileSync('npm', words, { cwd: stage, encoding: 'utf8' }).trim()

try {
  const filter = (file) => path.basename(file) !== 'node_modules'
  cpSync(path.join(packageRoot, 'src/services', product), stage, { recursive: true, filter })
  cpSync(path.join(packageRoot, 'LICENSE'), path.join(stage, 'LICENSE'))
  mkdirSync(out, { recursive: true })
  npm('pkg', 'set', `dependencies.clustor=${version}`)
  console.log(
    path.join(out, npm('pack', '--ignore-scripts', '--silent', '--pack-destination', out)),
  )
} finally {
  rmSync(stage, { recursive: true, force: true })
}
