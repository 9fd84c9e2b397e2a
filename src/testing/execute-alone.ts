import type { Execution } from '../apply/execution.js'
import type { CommittedEntry } from '../apply/state-machine.js'
import { asIndex } from '../base/ids.js'

/** The default `proposalBytesMax`. */
const bytesMax = 2 * 1024 * 1024

/** The entries that a leader appends for a proposal, if it has applied its whole log. A proposal's own entry is the first. */
export async function executeAlone(
  execute: () => Execution,
  proposal: CommittedEntry,
): Promise<CommittedEntry[]> {
  const execution = execute()
  let result: ReturnType<Execution['run']>
  try {
    result = execution.run(proposal, bytesMax)
  } catch (error) {
    execution.end()
    throw error
  }
  const parts = execution.end()
  if (result.kind === 'hold') return result.start().then(() => executeAlone(execute, proposal))
  if (result.kind === 'after-apply') throw new TypeError('the whole log is applied already')
  if (result.kind === 'pending') throw new TypeError('there are no other nodes to wait for')
  const payloads = result.kind === 'entry' ? [result.payload] : [...result.payloads]
  for (let isDone = parts === null; parts !== null && !isDone;) {
    const { payload, isLast } = parts.next(proposal.index + payloads.length, bytesMax)
    payloads.push(Buffer.from(payload))
    isDone = isLast
  }
  return payloads.map((payload, at) => ({
    ...proposal,
    index: asIndex(proposal.index + at),
    payload,
  }))
}
