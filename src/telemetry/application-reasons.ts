/** What `why`, `status` and the metrics say about applications with `standby`. */
import type { ApplicationStatus } from '../apply/state-machine.js'
import type { ApplicationFacts, Facts } from './facts.js'
import type { Samples } from './metrics.js'
import { row } from './reason-row.js'
import type { ReasonRow } from './reason-row.js'

const happenings: Readonly<Record<Exclude<ApplicationStatus['cause'], 'first-start'>, string>> = {
  stopped: 'was stopped',
  crashed: 'ended with an error',
  handover: 'handed over',
  'rolled-back': 'ended after a rollback',
  silent: 'stopped answering',
  restarted: 'was killed, and its node started again',
}

/** Such as "on n2 since 2030-01-01T10:00:00Z, after the one on n1 was stopped". */
export function describeApplication(status: ApplicationStatus): string {
  const { node, sinceMs, previous, cause, ended } = status
  if (ended !== undefined)
    return `nowhere; the one on ${node} ${happenings[ended.how]} at ${timeOf(ended.atMs)}`
  const change =
    cause === 'first-start'
      ? 'its first start'
      : `after the one on ${String(previous)} ${happenings[cause]}`
  return `on ${node} since ${timeOf(sinceMs)}, ${change}`
}

const timeOf = (ms: number): string => new Date(ms).toISOString().replace(/\.\d+Z$/, 'Z')

const where =
  (holds: (application: ApplicationFacts) => boolean): ReasonRow<ApplicationFacts>['find'] =>
  ({ applications = [] }) =>
    applications.filter(holds).map((evidence) => ({ subject: evidence.partition, evidence }))

const blockedMsMin = 10_000

const common = { check: null, errors: [] } as const

export const applicationReasons = {
  'application-crashing': row<ApplicationFacts>({
    ...common,
    rank: 'fault',
    meaning:
      'Two or more applications with `standby` in a row have crashed soon after their start.',
    find: where(({ crashCount }) => crashCount >= 2),
    sentence: ({ partition, crashCount, status }) =>
      `The application of ${partition} has crashed ${crashCount} times in a row, last on ${String(status?.ended ? status.node : status?.previous)}, so each takeover waits up to 16 s`,
    help: "Read the application's log on that node, and deploy a fix or the previous version. Each crash also stops a node; `clustor start` runs one without its application.",
  }),
  'application-blocked': row<ApplicationFacts>({
    ...common,
    rank: 'outage',
    meaning:
      'The event loop of the active application with `standby` has not turned for 10 s. Its waits for a mount do not count.',
    find: where(({ blockedMs }) => blockedMs >= blockedMsMin),
    sentence: ({ partition, blockedMs }, node) =>
      `The application of ${partition} on ${node} has been blocked for ${Math.floor(blockedMs / 1_000)} s, so it serves nothing, and no standby takes over`,
    help: 'Unless it is only starting or busy, move it to a standby with `clustor handover NODE`, or restart it. With `blockedMsMax`, such an application is ended automatically.',
  }),
  'application-inactive': row<ApplicationFacts>({
    ...common,
    rank: 'outage',
    meaning:
      'No application is active: a standby has not taken over within twice `failoverMs`, or the active node is unreachable and none waits.',
    find: where(({ overdue }) => overdue !== null),
    sentence: ({ partition, overdue }, node) =>
      `${node} hears of no active application of ${partition}, and has not taken over${typeof overdue?.obstacle === 'string' ? `: ${overdue.obstacle}` : ''}`,
    help: 'A takeover is a write to each mounted database, so resolve what else `clustor why` reports, and start the application on a node. If another node is active, check the connection to it.',
  }),
  'application-outdated': row<ApplicationFacts>({
    ...common,
    rank: 'note',
    canWait: true,
    meaning: 'A separate migrator has written while the application with `standby` kept running.',
    find: where(({ migratedBy }) => migratedBy !== null),
    sentence: ({ partition, migratedBy }, node) =>
      `A migrator on ${String(migratedBy)} has changed ${partition} under the application on ${node}, whose later writes may miss that migration`,
    help: 'Move the application to an updated node with `clustor handover NODE`, and check the rows that it has written since. Set `migratorTakesOver = true` for the next deployment.',
  }),
  'no-standby': row<ApplicationFacts>({
    ...common,
    rank: 'note',
    canWait: true,
    meaning: 'The cluster has several nodes, but no application waits to replace the active one.',
    find: where(({ isActiveHere, lacksStandby }) => isActiveHere && lacksStandby),
    sentence: ({ partition }, node) =>
      `No standby could replace the application of ${partition} on ${node}`,
    help: 'Start the application on another node, with `standby = true`. `clustor start` runs only a node.',
  }),
  'application-active': row<ApplicationFacts>({
    ...common,
    rank: 'note',
    canWait: true,
    meaning:
      'Says which node runs an application with `standby`, since when, and why that last changed.',
    find: where(({ isRunning }) => isRunning),
    sentence: ({ partition, status }) =>
      `The application of ${partition} is active ${status === null ? '' : describeApplication(status)}`,
    help: '`clustor status --partition PARTITION` shows it too. The command handover moves it to a standby.',
  }),
} as const

export function applicationSamples({ applications = [] }: Facts): Samples {
  return {
    clustor_application_active: applications.map(({ partition, isActiveHere }) => ({
      labels: { partition },
      value: Number(isActiveHere),
    })),
    clustor_application_since_ms: applications.flatMap(({ partition, status, isRunning }) =>
      status === null || !isRunning
        ? []
        : { labels: { partition, node: status.node, cause: status.cause }, value: status.sinceMs },
    ),
  }
}
