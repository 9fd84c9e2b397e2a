import { existsSync } from 'node:fs'
import test from 'ava'
import { readPage } from '../support/pages.js'
import { packageFolder, run } from '../support/run.js'

/** An alert, its severity, the second at which it fires, its series, the last value that is in order, and the first that is not. */
const cases = [
  ['ApplyLag', 'warning', 120, 'ceptra_apply_lag_ms', '200', '201'],
  ['ReplicationLag', 'warning', 120, 'ceptra_replication_lag_ms', '250', '251'],
  ['EventsLate', 'critical', 300, 'ceptra_ap_event_lateness_ms', '4999', '5001'],
  ['FsyncSlow', 'critical', 315, 'clustor_wal_fsync_latency_ms_bucket{le="10"}', '0+100', '0+98'],
  ['CertificateExpiring', 'warning', 0, 'ceptra_security_cert_expiry_ms', '259200000', '259199999'],
  ['DurabilityFence', 'critical', 30, 'wal_durability_fence_active', '0', '1'],
  ['HorizonStall', 'critical', 300, 'ceptra_finalized_horizon_stall', '0', '1'],
  ['PartitionsNotReady', 'warning', 300, 'ceptra_ready_partitions_ratio', '0.99', '0.98'],
  [
    'PlacementFeedStale',
    'warning',
    60,
    'clustor_feed_staleness_ms{feed="placement"}',
    '30000',
    '30001',
  ],
  ['LeaderUnknown', 'critical', 60, 'ceptra_partition_leader_known', '1', '0'],
  ['CommitStuck', 'critical', 60, 'ceptra_partition_committed_index', '0+100', '0'],
  ['SinkBacklog', 'critical', 60, 'ap_emit_queue_utilization', '0.5', '0.6'],
  ['SinkFailing', 'critical', 120, 'ceptra_sink_failing', '0', '1'],
  ['AlertsNotDelivered', 'critical', 15, 'ceptra_emission_drops_total', '7', '7+1'],
  ['AlertsNotDelivered', 'critical', 15, 'ceptra_emission_refusals_total', '7', '7+1'],
  ['SinkSecretUnreadable', 'warning', 300, 'ceptra_sink_secret_unreadable', '0', '1'],
  ['EventsNotCounted', 'warning', 15, 'ceptra_uncounted_events_total', '7', '7+1'],
  ['RuleFailing', 'critical', 120, 'ceptra_rule_failing', '0', '1'],
  ['SenderBehind', 'warning', 300, 'ceptra_sender_lag_ms', '120000', '120001'],
  ['StateFull', 'critical', 0, 'ceptra_state_full', '0', '1'],
  ['ClockSkew', 'warning', 60, 'ceptra_clock_skew_ms', '5000', '5001'],
  ['BackupDamaged', 'critical', 0, 'ceptra_backup_damaged', '0', '1'],
] as const

const companions = [
  { series: 'clustor_wal_fsync_latency_ms_bucket{le="20"}', values: '0+100x40' },
  { series: 'clustor_wal_fsync_latency_ms_bucket{le="+Inf"}', values: '0+100x40' },
  { series: 'ceptra_partition_last_index{kind="log"}', values: '5+100x40' },
]

const ifInstalled = existsSync('/usr/bin/promtool') ? test : test.skip

ifInstalled(
  'each alerting rule fires beyond its threshold, after its time and not before (needs promtool)',
  async (t) => {
    const tests = cases.flatMap(([name, severity, seconds, series, good, bad]) => {
      const expr = `count(ALERTS{alertname="Ceptra${name}", alertstate="firing", severity="${severity}"})`
      const firing = (value: string, at: number, count: number) => ({
        interval: '15s',
        input_series: [{ series, values: `${value}x40` }, ...companions],
        promql_expr_test: [
          { expr: `${expr} or vector(0)`, eval_time: `${at}s`, exp_samples: [{ value: count }] },
        ],
      })
      return [
        firing(good, 600, 0),
        firing(bad, seconds, 1),
        ...(seconds > 0 ? [firing(bad, seconds - 15, 0)] : []),
      ]
    })
    const file = {
      rule_files: [`${packageFolder}deploy/alerts.yml`],
      evaluation_interval: '15s',
      tests,
    }

    const { code, stdout, stderr } = await run('promtool test rules <(echo "$TESTS")', {
      env: { TESTS: JSON.stringify(file) },
    })

    t.is(code, 0, stdout + stderr)
    t.is(
      readPage('deploy/alerts.yml').match(/- alert:/g)?.length,
      new Set(cases.map(([name]) => name)).size,
    )
  },
)
