import { Client, ClustorError } from '../client.js'
import type { Operation } from '../client.js'
import type { CommandContext } from './context.js'
import { exitCodes } from './exit-codes.js'
import type { ClientFlags } from './flags.js'
import { withoutGuesses } from './member-endpoints.js'
import { formatTable } from './tables.js'

/** What a node answered to an operator, or why it did not. */
export type NodeAnswer<Answer> =
  | { readonly endpoint: string; readonly answer: Answer }
  | { readonly endpoint: string; readonly error: ClustorError }

/** How to ask; without a partition the question is about the node itself. */
export type EachNodeFlags = Omit<ClientFlags, 'partition'> & { readonly partition: string | null }

/** Asks every endpoint for itself, all at once. A node that fails is a row of its own, and exit code 1. */
export async function askEachNode<Answer>(
  operation: Operation,
  flags: EachNodeFlags,
  context: CommandContext,
): Promise<readonly NodeAnswer<Answer>[]> {
  const { endpoints, identity, cluster } = flags
  const asked = await withoutGuesses({ endpoints, identity, cluster, signal: context.signal })
  const all = await Promise.all(
    asked.map((endpoint) => askNode<Answer>(endpoint, operation, flags, context)),
  )
  // A partition need not be on every node.
  const holders = all.filter(
    (each) => 'answer' in each || each.error.code !== 'ERR_PARTITION_UNKNOWN',
  )
  const answers = holders.length > 0 ? holders : all
  if (answers.some((each) => 'error' in each)) context.exitCode = exitCodes.failed
  return answers
}

/** Prints the answers: a line of JSON for each node, or a table with any number of rows for each. */
export function printAnswers<Answer>(
  answers: readonly NodeAnswer<Answer>[],
  head: readonly string[],
  rowsOf: (answer: Answer) => readonly (readonly string[])[],
  { flags, output }: { readonly flags: ClientFlags; readonly output: CommandContext['output'] },
): void {
  if (flags.json) {
    for (const each of answers) output.json(plainAnswer(each))
    return
  }
  const rows = answers.flatMap((each) =>
    'error' in each ? [] : rowsOf(each.answer).map((row) => [each.endpoint, ...row]),
  )
  if (rows.length > 0) output.line(formatTable(['node', ...head], rows, output, head.slice(0, 2)))
  else if (answers.some((each) => 'answer' in each)) output.note('there are none yet')
  for (const each of answers) {
    if ('error' in each) output.note(`${each.endpoint}: ${each.error.message} (${each.error.code})`)
  }
}

async function askNode<Answer>(
  endpoint: string,
  operation: Operation,
  { partition, cluster, identity, timeout }: EachNodeFlags,
  { signal }: CommandContext,
): Promise<NodeAnswer<Answer>> {
  try {
    await using client = await Client.connect({ endpoints: [endpoint], cluster, identity, signal })
    const options = { timeoutMs: timeout, signal }
    const answer = (await client.operate(partition, operation, options)) as Answer
    return { endpoint, answer }
  } catch (error) {
    signal.throwIfAborted()
    if (error instanceof ClustorError) return { endpoint, error }
    throw error
  }
}

function plainAnswer<Answer>(each: NodeAnswer<Answer>): object {
  if (!('error' in each)) return each
  const { code, message } = each.error
  return { endpoint: each.endpoint, error: { code, message } }
}
