// Writes deploy/grafana/clustor.json, the dashboard for Grafana, from the table below and that of the metrics.
//   node scripts/dashboard.mjs    (after a build; npm run fix does it too, and a test compares)

import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import {
  DashboardBuilder,
  DatasourceVariableBuilder,
  QueryVariableBuilder,
  RowBuilder,
  ThresholdsConfigBuilder,
  ThresholdsMode,
  VariableRefresh,
} from '@grafana/grafana-foundation-sdk/dashboard'
import {
  ReduceDataOptionsBuilder,
  VizLegendOptionsBuilder,
} from '@grafana/grafana-foundation-sdk/common'
import { DataqueryBuilder } from '@grafana/grafana-foundation-sdk/prometheus'
import { PanelBuilder as StatBuilder } from '@grafana/grafana-foundation-sdk/stat'
import { PanelBuilder as TimeSeriesBuilder } from '@grafana/grafana-foundation-sdk/timeseries'
import { metricTable } from '../dist/src/telemetry/metrics.js'
import { packageRoot } from './steps.mjs'

/** The Prometheus that is chosen above the panels. */
const source = { type: 'prometheus', uid: '${datasource}' }

/** Title, unit, and queries by the legend of their lines. */
const rows = {
  Writes: [
    [
      'Writes',
      'wps',
      { '{{outcome}}': 'sum by (outcome) (rate(clustor_proposals_total[$__rate_interval]))' },
    ],
    [
      'Time until a quorum has a write',
      'ms',
      {
        median: quantile(0.5, 'clustor_raft_commit_latency_ms'),
        'slowest 1 %': quantile(0.99, 'clustor_raft_commit_latency_ms'),
      },
    ],
    [
      'Where the slowest 1 % wait',
      'ms',
      { '{{stage}}': quantile(0.99, 'clustor_proposal_stage_ms', 'stage') },
    ],
    [
      'Refused, by error code',
      'wps',
      { '{{reason}}': 'sum by (reason) (rate(clustor_refusals_total[$__rate_interval]))' },
    ],
  ],
  Nodes: [
    [
      'Syncs of the disk, slowest 1 %',
      'ms',
      { '{{instance}}': quantile(0.99, 'clustor_wal_fsync_latency_ms', 'instance') },
    ],
    ['Event loop is late by', 'ms', { '{{instance}}': 'clustor_event_loop_lag_ms' }],
    ['Restarts within an hour', 'short', { '{{instance}}': 'changes(clustor_start_time_ms[1h])' }],
    ['Log lines dropped', 'short', { '{{instance}}': 'clustor_log_lines_dropped_total' }],
    ['Free space', 'bytes', { '{{instance}}': 'clustor_disk_free_bytes' }],
    ['Logs', 'bytes', { '{{instance}}': 'clustor_disk_log_bytes' }],
    [
      'Resources in use',
      'percentunit',
      { '{{resource}} {{instance}}': 'clustor_resource_used / clustor_resource_limit' },
    ],
    [
      'Resources that are low (1) or exhausted (2)',
      'short',
      { '{{resource}} {{instance}}': 'clustor_resource_state' },
    ],
    ['Settings that differ', 'short', { '{{instance}}': 'clustor_settings_differing' }],
    ['Age of backups', 'ms', { '{{instance}}': 'clustor_backup_age_ms' }],
    ['Active application', 'short', { '{{partition}} {{instance}}': 'clustor_application_active' }],
    [
      'Time since the last takeover',
      'ms',
      {
        '{{partition}} {{node}} {{cause}}':
          '1000 * time() - max by (partition, node, cause) (clustor_application_since_ms)',
      },
    ],
  ],
  Partitions: [
    [
      'Time that work has waited',
      'ms',
      { '{{activity}} {{partition}} {{instance}}': 'topk(10, clustor_partition_progress_age_ms)' },
    ],
    [
      'Leaders on each node',
      'short',
      { '{{instance}}': 'sum by (instance) (clustor_partition_leader)' },
    ],
    [
      'Elections',
      'short',
      { '{{instance}}': 'increase(clustor_elections_total[$__rate_interval])' },
    ],
    [
      'Busiest partitions',
      'wps',
      {
        '{{partition}}':
          'topk(10, max by (partition) (deriv(clustor_partition_commit_index[$__rate_interval])))',
      },
    ],
    ['Replica lag', 'ms', { '{{partition}} {{instance}}': 'topk(10, clustor_partition_lag_ms)' }],
    [
      'Entries that replicas lack',
      'short',
      { '{{partition}} {{instance}}': 'topk(10, clustor_partition_lag_entries)' },
    ],
    [
      'Committed and not yet applied',
      'short',
      {
        '{{partition}} {{instance}}':
          'topk(10, clustor_partition_commit_index - clustor_partition_applied_index)',
      },
    ],
    [
      'Terms',
      'short',
      { '{{partition}}': 'topk(10, max by (partition) (clustor_partition_term))' },
    ],
  ],
}

/** Title, unit, query, and from which value on it is not as it should be. */
const stats = [
  ['Nodes that are ready', 'short', 'sum(clustor_ready) or vector(0)'],
  [
    'Partitions without leader',
    'short',
    'sum(max by (partition) (clustor_partition_leader) == bool 0)',
    1,
  ],
  ['Writes', 'wps', 'sum(rate(clustor_proposals_total[$__rate_interval]))'],
  ['Versions', 'short', 'count(count by (version) (clustor_build_info))', 2],
  ['Least free space', 'bytes', 'min(clustor_disk_free_bytes)'],
  ['Partitions not shown', 'short', 'max(clustor_partitions_not_shown)'],
]

const file = path.join(packageRoot, 'deploy', 'grafana', 'clustor.json')
if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) writeFileSync(file, dashboard())

/** The text of the file. */
export function dashboard() {
  const builder = new DashboardBuilder('clustor')
    .uid('clustor')
    .tags(['clustor'])
    .refresh('10s')
    .time({ from: 'now-1h', to: 'now' })
    .tooltip(1)
    .withVariable(
      new DatasourceVariableBuilder('datasource').label('Prometheus').type('prometheus'),
    )
    .withVariable(
      new QueryVariableBuilder('job')
        .label('Cluster')
        .datasource(source)
        .query('label_values(clustor_build_info, job)')
        .refresh(VariableRefresh.OnTimeRangeChanged),
    )
  for (const stat of stats) builder.withPanel(statPanel(...stat))
  for (const [title, panels] of Object.entries({ ...rows, ...others() })) {
    builder.withRow(new RowBuilder(title))
    for (const panel of panels) builder.withPanel(timeSeries(...panel))
  }
  const built = builder.build()
  for (const [at, panel] of built.panels.entries()) panel.id = at + 1
  // The builder gives every variable the fields of an interval, which Grafana's schema does not have.
  const known = (key, value) => (/^auto(_min|_count)?$/.test(key) ? undefined : value)
  return `${JSON.stringify(built, known, 2)}\n`
}

/** The query is an instant one: the last value of a range would go on showing a cluster that is gone as healthy. */
function statPanel(title, unit, query, bad) {
  const steps = [
    { value: null, color: 'text' },
    ...(bad === undefined ? [] : [{ value: bad, color: 'red' }]),
  ]
  return new StatBuilder()
    .title(title)
    .unit(unit)
    .datasource(source)
    .height(4)
    .span(4)
    .thresholds(new ThresholdsConfigBuilder().mode(ThresholdsMode.Absolute).steps(steps))
    .reduceOptions(new ReduceDataOptionsBuilder().calcs(['lastNotNull']))
    .withTarget(target(query, '').refId('A').instant())
}

function timeSeries(title, unit, queries) {
  const panel = new TimeSeriesBuilder()
    .title(title)
    .unit(unit)
    .min(0)
    .datasource(source)
    .height(8)
    .span(12)
    .fillOpacity(8)
    .legend(new VizLegendOptionsBuilder().showLegend(true))
  for (const [at, [legend, query]] of Object.entries(queries).entries()) {
    panel.withTarget(target(query, legend).refId('AB'[at]))
  }
  return panel
}

function target(query, legend) {
  return new DataqueryBuilder().expr(ofCluster(query)).legendFormat(legend).datasource(source)
}

/** The same query about the nodes of the chosen cluster only. */
function ofCluster(query) {
  return query.replace(/\bclustor_\w+/g, '$&{job="$job"}')
}

function quantile(share, metric, ...labels) {
  const by = [...labels, 'le'].join(', ')
  return `histogram_quantile(${share}, sum by (${by}) (rate(${metric}_bucket[$__rate_interval])))`
}

/** Metrics that no panel above shows get one each, so that a new metric is never forgotten. */
function others() {
  const shown = JSON.stringify([rows, stats])
  const panels = Object.entries(metricTable)
    .filter(([name]) => !new RegExp(`\\b${name}(_bucket)?\\b`).test(shown))
    .map(([name, { type, labels }]) => {
      const legend = ['instance', ...labels].map((label) => `{{${label}}}`).join(' ')
      const query = {
        gauge: name,
        counter: `rate(${name}[$__rate_interval])`,
        histogram: quantile(0.99, name, 'instance', ...labels),
      }
      return [name, /_(ms|bytes)$/.exec(name)?.[1] ?? 'short', { [legend]: query[type] }]
    })
  return panels.length === 0 ? {} : { Others: panels }
}
