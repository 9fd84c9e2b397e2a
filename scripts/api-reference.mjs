// Writes docs/reference/api, one page for each entry of the package, from the compiled declarations.
//   node scripts/api-reference.mjs [--check]    (after a build; npm run fix writes, npm run verify checks)

import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { PublicApi } from './api/public-api.mjs'
import { renderPage } from './api/render.mjs'
import { packageRoot } from './steps.mjs'

/** Links are relative to the pages. An export of several entries is described by the first of them. */
const entries = {
  '.': 'A node, its partitions and their state machines. Example: [write a state machine](../../guide/state-machines.md#run-it).',
  './client':
    'The remote client. Examples: [a first client](../../../README.md#a-remote-client), [the key-value store](../../guide/key-value.md).',
  './log':
    'The durable log, without replication. Example: [the log alone](../../../README.md#the-log-alone).',
  './sqlite':
    'The state of a typed machine in SQLite. Example: [keep the state in SQLite](../../guide/sqlite.md).',
  './testing':
    'Clusters and processes for your tests. Example: [test your code](../../guide/testing-your-code.md).',
  './admin':
    'Your own routes, checks and console pages on the admin listener. Example: [adding routes](../../management.md#adding-routes-and-checks).',
  './control': 'Calls and results of the control plane. Example: [barriers](../feeds.md#barriers).',
  './security':
    'Certificates, identities and the audit log. Example: [signing requests](../service.md#signing-requests).',
  './snapshot':
    'Snapshots and backups, without a running node. [Backup and restore](../../guide/backup.md) shows the same operations as commands.',
  './service':
    'Listeners, commands and input files for programs built on clustor. Example: [a gate for your listener](../service.md#a-gate-for-your-listener).',
  './completion':
    'Shell completion for programs built with commander, as in [the `clustor` command](../cli.md).',
}

/** @returns {Map<string, string>} the text of each page, by its path below the package root. */
export function apiPages() {
  const { exports } = JSON.parse(readFileSync(path.join(packageRoot, 'package.json'), 'utf8'))
  const missing = Object.keys(exports).filter((key) => exports[key].types && !(key in entries))
  if (missing.length > 0)
    throw new Error(`scripts/api-reference.mjs has no introduction for ${missing.join(', ')}`)
  const api = new PublicApi(
    Object.entries(entries).map(([key, introduction]) => ({
      name: path.posix.join('clustor', key),
      page: `${key === '.' ? 'clustor' : path.basename(key)}.md`,
      declarations: path.join(packageRoot, exports[key].types),
      introduction,
    })),
  )
  return new Map(
    api.entries.map((entry) => [`docs/reference/api/${entry.page}`, renderPage(api, entry)]),
  )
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
