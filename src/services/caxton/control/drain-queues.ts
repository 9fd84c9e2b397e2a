import type { Host } from '../host/host.js'
import { statusOf } from '../invocations/report.js'
import { breakerOf, sheddingOf } from '../state/admission.js'
import { busyInstances } from '../state/instances.js'
import type { Instance } from '../state/instances.js'
import { parkedUntil } from '../state/invocations.js'
import { waitUntil } from './job.js'

export interface DrainReport {
  readonly done: number
  readonly left: number
  /** The messages that cannot be handled now, by agent and reason. */
  readonly skipped: readonly { readonly agent: string; readonly reason: string; messages: number }[]
}

/** Takes nothing new from outside until every message that can be handled has been. What is left then stays where it is. */
export async function drainQueues(host: Host, timeoutMs: number): Promise<DrainReport> {
  const shed = (value: unknown): Promise<unknown> =>
    host.proposals.settle({ kind: 'set', at: Date.now(), key: 'shed', value })
  const before = backlogOf(host)
  const shedding = sheddingOf(host.machine.settings)
  await shed({ percentage: 100, until: Date.now() + timeoutMs })
  await waitUntil(() => backlogOf(host).left === 0, timeoutMs)
  const after = backlogOf(host)
  await shed(shedding)
  return { done: Math.max(0, totalOf(before) - totalOf(after)), ...after }
}

type Backlog = Omit<DrainReport, 'done'>

const totalOf = ({ left, skipped }: Backlog): number =>
  skipped.reduce((sum, { messages }) => sum + messages, left)

function backlogOf(host: Host): Backlog {
  const skipped = new Map<string, DrainReport['skipped'][number]>()
  let left = 0
  for (const instance of [...host.machine.residents.values()].flatMap(busyInstances)) {
    const [agent, reason] = [instance.agent.name, obstacleOf(host, instance)]
    if (reason === undefined) {
      left += instance.mailbox.filter(({ notBefore }) => notBefore <= Date.now()).length
      continue
    }
    const row = skipped.get(`${agent} ${reason}`) ?? { agent, reason, messages: 0 }
    row.messages += instance.mailbox.length
    skipped.set(`${agent} ${reason}`, row)
  }
  return { left, skipped: [...skipped.values()] }
}

/** A turn that waits long holds up its whole mailbox. */
function obstacleOf({ machine, emergency }: Host, instance: Instance): string | undefined {
  if (emergency.isStopped) return 'emergency stop'
  if (breakerOf(machine.settings).state === 'open') return 'circuit breaker open'
  const { mailbox, begun } = instance
  const waiting = mailbox.find(({ message }) => begun === undefined || message.message_id === begun)
  if (waiting === undefined) return undefined
  const status = statusOf(machine, { instance, waiting })
  const isHeld = status === 'suspended' || status === 'paused' || parkedUntil(waiting) > Date.now()
  return isHeld ? status : undefined
}
