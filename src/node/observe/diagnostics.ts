import os from 'node:os'

import type { Options } from '../../config/options.js'
import type { Reason } from '../../telemetry/explanations.js'
import type { HealthReport } from '../../telemetry/health.js'
import { withoutQuotedErrors } from '../../telemetry/node-record.js'
import { packageVersion } from '../../telemetry/package-version.js'
import type { MetricsRegistry } from '../../telemetry/registry.js'
import type { NodeStatus } from '../../replica/status/node-status.js'
import { plainNodeStatus } from '../../replica/status/node-status.js'

/** What a node knows of itself. */
export interface DiagnosticPorts {
  readonly options: Options
  readonly registry: MetricsRegistry | null
  status(): NodeStatus
  reasons(): Promise<readonly Reason[]>
  health(): Promise<HealthReport>
}

/** Everything about a node that helps somebody who looks at it from outside. Neither payloads nor keys are among it: it reads no log, no
 *  state machine and no file. */
export async function diagnose(node: DiagnosticPorts): Promise<Readonly<Record<string, unknown>>> {
  const [reasons, health, metrics] = await Promise.all([
    node.reasons(),
    node.health(),
    node.registry?.metrics() ?? null,
  ])
  return {
    takenAt: new Date().toISOString(),
    version: packageVersion,
    process: {
      node: process.version,
      platform: `${process.platform}-${process.arch}`,
      uptimeSeconds: Math.round(process.uptime()),
      memory: process.memoryUsage(),
    },
    machine: {
      release: os.release(),
      processors: os.availableParallelism(),
      loadAverage: os.loadavg(),
      memoryBytes: os.totalmem(),
      memoryFreeBytes: os.freemem(),
    },
    options: node.options,
    status: plainNodeStatus(node.status()),
    reasons: reasons.map(withoutQuotedErrors),
    health,
    metrics,
  }
}
