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

/** Routes that another page describes. Their own summaries are for OpenAPI, which is read without the docs. */
const describedElsewhere = {
  'GET /v1/why': '`clustor why` for this node.',
  'GET /v1/why/:subject': '`clustor why SUBJECT` for this node.',
  'GET /v1/nodes': '`clustor nodes list`.',
  'POST /v1/nodes': '`clustor nodes add`, with `address`.',
  'DELETE /v1/nodes/:node': '`clustor nodes remove`.',
  'POST /v1/nodes/:node:replace': '`clustor nodes replace`, with `by`.',
  'POST /v1/nodes/:node:drain': '`clustor nodes drain`.',
  'POST /v1/nodes/:node:resume': '`clustor nodes resume`.',
  'POST /v1/partitions/:partition:rebuild': '`clustor rebuild`, optionally with `source`.',
  'GET /v1/partitions/:partition/members': '`clustor members`.',
  'POST /v1/partitions/:partition:transfer': '`clustor transfer`, optionally with `to`.',
  'GET /v1/placement': '`clustor partitions list`.',
  'POST /v1/partitions':
    '`clustor partitions create`, with `partition`, `machine` and `replicas` (0 means all).',
  'POST /v1/partitions/:partition:move': '`clustor partitions move`, with `from` and `to`.',
  'GET /v1/rebalance': '`clustor rebalance --dry-run`.',
  'POST /v1/rebalance': '`clustor rebalance`.',
  'POST /v1/partitions/:partition:undelete': '`clustor partitions undelete`.',
  'DELETE /v1/partitions/:partition': '`clustor partitions delete`.',
  'POST /v1/partitions/:partition:freeze':
    '`clustor partitions freeze`, optionally with `fenceEpoch`.',
  'POST /v1/partitions/:partition:thaw': '`clustor partitions thaw`.',
  'GET /v1/upgrade': '`clustor upgrade status`; `?to=VERSION` sets the target.',
  'POST /v1/upgrade/finalize': '`clustor upgrade finalize`.',
  'GET /v1/roles': '`clustor roles list`.',
  'POST /v1/roles': '`clustor roles set`, with `name` and `role`.',
  'DELETE /v1/roles/:name': '`clustor roles remove`.',
  'POST /v1/revocations':
    '`clustor security revoke`, with `serial` and its expiry `untilMs`, in ms since 1970.',
  'GET /v1/keys': '`clustor keys status`.',
  'POST /v1/keys/activate': '`clustor keys activate`, optionally with `epoch`.',
  'GET /v1/audit': '`clustor audit list`, oldest first.',
  'GET /v1/diagnostics': '`clustor diagnostics export` for this node.',
  'POST /v1/partitions/:partition:snapshot': '`clustor snapshot create` for this node.',
  'POST /v1/partitions/:partition:compact': '`clustor log compact` for this node.',
  'POST /v1/partitions/:partition:verify-snapshots': '`clustor snapshot verify` for this node.',
  'POST /v1/partitions/:partition:backup': '`clustor backup create`; call it on the leader.',
  'GET /v1/partitions/:partition/snapshots': '`clustor snapshot list` for this node.',
  'GET /v1/repairs': '`clustor repair` for this node.',
  'POST /v1/partitions/:partition:repair': '`clustor repair NODE` for this node.',
  'DELETE /v1/repairs/aside': '`clustor repair --forget` for this node.',
  'GET /routing': 'A [feed](feeds.md).',
  'GET /features': 'A [feed](feeds.md).',
  'GET /warmup': 'A [feed](feeds.md).',
  'GET /activation': 'A [feed](feeds.md).',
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
  const routes = ownRoutes({}).map(({ method, path: route, role, summary }) => {
    // The router writes a literal colon as two.
    const name = `${method.toUpperCase()} ${route.replace('::', ':')}`
    return { name, cells: `${role} | ${describedElsewhere[name] ?? summary}` }
  })
  // Routes with the same role and description share a row.
  const rows = [...new Set(routes.map(({ cells }) => cells))].map((cells) => {
    const names = routes.filter((route) => route.cells === cells).map(({ name }) => `\`${name}\``)
    return `| ${names.join(', ')} | ${cells} |`
  })
  return ['| Route | Role | Description |', ...rows]
}

function metricsTable() {
  const rows = Object.entries(metricTable).map(([name, { type, labels, help }]) => {
    const named = labels.map((label) => `\`${label}\``).join(', ')
    return `| \`${name}\` | ${type} | ${named} | ${help} |`
  })
  return ['| Metric | Type | Labels | Description |', ...rows]
}

/** The remedies are left out, because every report of a reason includes its remedy. */
function reasonsTable() {
  const rows = Object.entries(reasonTable).map(
    ([code, { check, meaning }]) =>
      `| \`${code}\` | ${meaning} | ${check === null ? '' : `\`${check}\``} |`,
  )
  return ['| Reason | Condition | Check |', ...rows]
}
