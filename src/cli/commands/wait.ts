import { setTimeout as pause } from 'node:timers/promises'
import type { Command } from 'commander'
import type { HealthReport } from '../../admin.js'
import { Client, ClustorError } from '../../client.js'
import type { CommandContext } from '../context.js'
import type { ClientFlags } from '../flags.js'
import { addConnectionFlags, defaultEndpoints, useLocalNode } from '../flags.js'
import { narrowToNamedNode } from '../local-node.js'

const lookMs = 200
const askMs = 2_000

/** `clustor wait`: for scripts that have started a node and want to go on when it serves. */
export function addWait(program: Command, context: CommandContext): void {
  const command = program
    .command('wait')
    .description('wait until the given nodes, or the local one, are ready')
    .option('--ready', 'until /readyz would answer 200; this is the default')
  addConnectionFlags(command, context).action(() => wait(command, context))
}

async function wait(command: Command, context: CommandContext): Promise<void> {
  const { output, signal } = context
  const { timeout, json } = command.opts<ClientFlags>()
  const endMs = performance.now() + timeout
  for (
    let why = await obstacles(command, context);
    why.length > 0;
    why = await obstacles(command, context)
  ) {
    if (performance.now() >= endMs)
      throw new ClustorError('ERR_TIMEOUT', `not ready after ${timeout} ms: ${why.join(' ')}`)
    await pause(lookMs)
    signal.throwIfAborted()
  }
  if (json) output.json({ ready: true })
  else output.line('ready')
}

/** @throws what waiting cannot mend, such as a refused certificate. */
async function obstacles(command: Command, context: CommandContext): Promise<string[]> {
  try {
    await useLocalNode(command, context)
    const flags = command.opts<ClientFlags>()
    const groups = await awaited(flags, context)
    const asked = groups.map((endpoints) => failedChecks({ ...flags, endpoints }, context))
    // Otherwise connections to slow nodes pile up while another node refuses at once.
    await Promise.allSettled(asked)
    return (await Promise.all(asked)).flat()
  } catch (error) {
    if (error instanceof ClustorError && (error.retryable || error.effect === 'ended'))
      return [error.message]
    throw error
  }
}

/** Groups of addresses, of which one each has to be ready. */
async function awaited(
  { endpoints, identity }: ClientFlags,
  { environment, signal }: CommandContext,
): Promise<(readonly string[])[]> {
  if (endpoints === defaultEndpoints)
    return [
      identity === undefined ? await narrowToNamedNode(endpoints, environment, signal) : endpoints,
    ]
  const local = endpoints.filter((endpoint) => endpoint.startsWith('unix:'))
  return (local.length > 0 ? local : endpoints).map((endpoint) => [endpoint])
}

async function failedChecks(
  { endpoints, identity, cluster }: ClientFlags,
  { signal }: CommandContext,
): Promise<string[]> {
  await using client = await Client.connect({
    endpoints,
    identity,
    cluster,
    signal,
    requestTimeoutMs: askMs,
  })
  const { checks } = (await client.operate(
    null,
    { operation: 'readiness' },
    { signal },
  )) as HealthReport
  return Object.values(checks).flatMap(({ status, message }) =>
    status === 'unhealthy' ? message : [],
  )
}
