// Writes docs/reference/api, an index and one page for each entry of the package, from the compiled declarations.
//   node scripts/api-reference.mjs [--check]    (after a build; npm run fix writes, npm run verify checks)

import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { entries, recoveryTools } from './api/entries.mjs'
import { readExample } from './api/examples.mjs'
import { PublicApi } from './api/public-api.mjs'
import { renderIndex, renderPage, renderRecoveryPage } from './api/render.mjs'
import { packageRoot } from './steps.mjs'

/** @returns {Map<string, string>} the text of each page, by its path below the package root. */
export function apiPages() {
  const { exports } = JSON.parse(readFileSync(path.join(packageRoot, 'package.json'), 'utf8'))
  const missing = Object.keys(exports).filter((key) => exports[key].types && !(key in entries))
  if (missing.length > 0)
    throw new Error(`scripts/api/entries.mjs has no introduction for ${missing.join(', ')}`)
  const api = new PublicApi(
    Object.entries(entries).map(([key, { introduction, main = {} }]) => ({
      name: path.posix.join('clustor', key),
      page: `${key === '.' ? 'clustor' : path.basename(key)}.md`,
      declarations: path.join(packageRoot, exports[key].types),
      introduction,
      main: new Map(
        Object.entries(main).map(([name, source]) => [name, readExample(name, source)]),
      ),
    })),
    new Map(recoveryTools.names.map((name) => [name, recoveryTools.page])),
  )
  const rustNames = readFileSync(path.join(packageRoot, 'scripts/api/rust-names.md'), 'utf8')
  const pages = [
    ['README.md', renderIndex(api, recoveryTools, rustNames)],
    [recoveryTools.page, renderRecoveryPage(api, recoveryTools)],
    ...api.entries.map((entry) => [entry.page, renderPage(api, entry)]),
  ]
  return new Map(pages.map(([page, text]) => [`docs/reference/api/${page}`, text]))
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  for (const [page, text] of apiPages()) {
    const file = path.join(packageRoot, page)
    if (!process.argv.includes('--check')) {
      mkdirSync(path.dirname(file), { recursive: true })
      writeFileSync(file, text)
    } else if (!existsSync(file) || readFileSync(file, 'utf8') !== text) {
      console.error(`${page} is out of date: run node scripts/api-reference.mjs`)
      process.exitCode = 1
    }
  }
}
