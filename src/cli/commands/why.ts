import { setMaxListeners } from 'node:events'
import type { Command } from 'commander'
import { Client, ClustorError } from '../../client.js'
import type { NodeRow } from '../../client.js'
import type { CommandContext } from '../context.js'
import { exitCodes } from '../exit-codes.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags, defaultEndpoints } from '../flags.js'
import { knownNodes } from '../known-nodes.js'

/** One thing that is not as it should be, as a node tells it. */
interface Told {
  readonly code: string
  readonly subject: string
  readonly sentence: string
  readonly help: string
}

/** What one endpoint said. */
interface Answer {
  readonly endpoint: string
  /** Null when nobody answered there. */
  readonly node: string | null
  readonly reasons: readonly Told[]
  /** The nodes that it knows. */
  readonly members: readonly NodeRow[]
}

/** These reasons cause others, such as `no-leader`, whose remedies do not help then. They are listed first. */
const causes = ['node-halted', 'majority-damaged', 'apply-failed']

/** `clustor why`: one sentence for each thing that is not as it should be, with what helps. */
export function addWhy(program: Command, context: CommandContext): void {
  const command = program
    .command('why')
    .argument('[subject]', 'a partition, a node or a reason; by default everything')
    .description('list current problems and their remedies')
  addClientFlags(command, context).action(
    async (subject: string | undefined, flags: ClientFlags) => {
      await why(subject, flags, context)
    },
  )
}

async function why(
  subject: string | undefined,
  flags: ClientFlags,
  context: CommandContext,
): Promise<void> {
  const { output } = context
  const told = await askCluster(flags, context)
  // Several nodes may know the same.
  const all = [...new Map(told.map((reason) => [reason.sentence, reason])).values()]
  const reasons = all
    .filter((reason) => subject === undefined || isAbout(reason, subject))
    .sort((a, b) => Number(causes.includes(b.code)) - Number(causes.includes(a.code)))
  context.exitCode = reasons.length === 0 ? exitCodes.ok : exitCodes.notReady
  if (flags.json) {
    output.json({ reasons })
    return
  }
  if (all.length === 0) output.line('No problems found.')
  else if (reasons.length === 0)
    output.line(`Nothing is reported about ${subject}; clustor why lists ${all.length} more.`)
  for (const { sentence, help } of reasons) {
    output.line(output.bold(sentence))
    output.line(`  ${help}`)
  }
}

/** A partition that waits for the disk of n2 is about n2, too. */
const isAbout = ({ subject, code, sentence }: Told, name: string): boolean =>
  [subject, code, ...sentence.split(/[.,:;]?(?: |$)/)].includes(name)

/** One address is enough: each node knows only its own troubles, so the others are asked where it says they listen. */
async function askCluster(flags: ClientFlags, context: CommandContext): Promise<Told[]> {
  // Every request to every node listens to the signal.
  setMaxListeners(0, context.signal)
  const ask = (endpoint: string): Promise<Answer> => askNode(endpoint, flags, context)
  const first = await Promise.all(flags.endpoints.map(ask))
  const members = first.flatMap((answer) => answer.members)
  const missing = members.filter(
    ({ node, clientListen }) =>
      clientListen !== '' &&
      !first.some((answer) => answer.node === node || answer.endpoint === clientListen),
  )
  const more = await Promise.all([...new Set(missing.map((row) => row.clientListen))].map(ask))
  // The default addresses are guesses: a cluster of one node has only the first.
  const isGuess = ({ node, endpoint }: Answer): boolean =>
    node === null &&
    flags.endpoints === defaultEndpoints &&
    members.length > 0 &&
    !members.some(({ clientListen }) => clientListen === endpoint)
  return [...first, ...more].flatMap((answer) => (isGuess(answer) ? [] : answer.reasons))
}

async function askNode(
  endpoint: string,
  { identity, cluster, timeout }: ClientFlags,
  context: CommandContext,
): Promise<Answer> {
  const options = { signal: context.signal, timeoutMs: Math.min(timeout, askMs) }
  try {
    const { signal, timeoutMs: requestTimeoutMs } = options
    await using client = await Client.connect({
      endpoints: [endpoint],
      identity,
      cluster,
      signal,
      requestTimeoutMs,
    })
    const [status, members, reasons] = (await Promise.all([
      client.status<unknown>(options),
      knownNodes(client, options),
      // With the reasons of the program around the node. Older versions tell their own alone, in the status.
      client.operate(null, { operation: 'why' }, options).catch(() => null),
    ])) as [Pick<Answer, 'node' | 'reasons'>, NodeRow[], Told[] | null]
    return { endpoint, node: status.node, reasons: reasons ?? status.reasons, members }
  } catch (error) {
    context.signal.throwIfAborted()
    if (!(error instanceof ClustorError)) throw error
    return { endpoint, node: null, reasons: [noAnswer(endpoint, error)], members: [] }
  }
}

function noAnswer(subject: string, { retryable, message, cause }: ClustorError): Told {
  const why = cause instanceof ClustorError ? cause.message : message
  return {
    code: 'no-answer',
    subject,
    sentence: retryable
      ? `No node answers at ${subject}: ${why}.`
      : `${subject} cannot be asked: ${message}.`,
    help: retryable
      ? 'Start it (`clustor start`), or name the nodes with --endpoints.'
      : 'Look at --identity and --cluster; `clustor security status DIR` shows a certificate.',
  }
}

/** A node that takes longer to say how it is has a trouble that the others tell. */
const askMs = 2_000
