// Writes the tables of routes, metrics and reasons in docs/reference.
//   node scripts/management-tables.mjs    (after a build; npm run fix does it too, and a house test compares)

import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { ownRoutes } from '../dist/src/admin/routes.js'
import { metricTable } from '../dist/src/telemetry/metrics.js'
import { reasonTable } from '../dist/src/telemetry/reasons.js'
import { packageRoot } from './steps.mjs'

/** Each page, and the function that makes its table. */
export const tables = {
  'docs/reference/routes.md': routeTable,
  'docs/reference/metrics.md': metricsTable,
  'docs/reference/reasons.md': reasonsTable,
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  for (const page of Object.keys(tables))
    writeFileSync(path.join(packageRoot, page), withTable(page))
}

/**
 * The text of a page, with its table generated from the code.
 * @param {string} page
 */
export function withTable(page) {
  const text = readFileSync(path.join(packageRoot, page), 'utf8')
  const table = /^(\|.*\n)+/m
  if (!table.test(text)) throw new Error(`${page} has no table`)
  const [head, ...rows] = tables[page]()
  const rule = `|${'---|'.repeat(head.split('|').length - 2)}`
  return text.replace(table, () => [head, rule, ...rows, ''].join('\n'))
}

function routeTable() {
  // Routes are made for a node, which they ask when they are called.
  const rows = ownRoutes({}).map(
    ({ method, path: route, role, summary }) =>
      `| \`${method.toUpperCase()} ${route}\` | ${role} | ${summary} |`,
  )
  return ['| Route | Role | Description |', ...rows]
}

function metricsTable() {
  const rows = Object.entries(metricTable).map(([name, { type, labels, help }]) => {
    const named = labels.map((label) => `\`${label}\``).join(', ')
    return `| \`${name}\` | ${type} | ${named} | ${help} |`
  })
  return ['| Metric | Type | Labels | Description |', ...rows]
}

function reasonsTable() {
  const rows = Object.entries(reasonTable).map(
    ([code, { check, meaning, help }]) =>
      `| \`${code}\` | ${meaning} | ${help} | ${check === null ? '' : `\`${check}\``} |`,
  )
  return ['| Reason | Condition | Remedy | Check |', ...rows]
}
