import type { Command } from 'commander'
import { messageOf } from '../../base/errors.js'
import { jsonLine } from '../../base/json-line.js'
import { ClustorError } from '../../client.js'
import type { OperationResult, Transaction } from '../../client.js'
import { connect } from '../connect.js'
import type { CommandContext } from '../context.js'
import { exitCodes } from '../exit-codes.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags } from '../flags.js'
import { readAll } from '../read-all.js'
import { valueFields } from '../value-fields.js'

/** `clustor txn JSON`: runs a transaction, written as for `KeyValueClient.transaction`. */
export function addTransaction(program: Command, context: CommandContext): void {
  const command = program
    .command('txn')
    .description('test several keys, then put, delete or get several, atomically')
    .argument('<json>', '{"if": [...], "then": [...], "else": [...]}, or - for standard input')
  addClientFlags(command, context).action(async (json: string, flags: ClientFlags) => {
    const { signal, output } = context
    const text = json === '-' ? Buffer.from(await readAll(process.stdin, signal)).toString() : json
    const transaction = parseTransaction(text)
    await using client = await connect(flags, context)
    const store = client.keyValue(flags.partition)
    const { succeeded, version, results } = await store.transaction(transaction, { signal })
    if (!succeeded) context.exitCode = exitCodes.failed
    if (flags.json) {
      const rows = results.map(({ value, ...row }) => ({
        ...row,
        ...(value && valueFields(value)),
      }))
      await output.record(jsonLine({ succeeded, version, results: rows }))
      return
    }
    output.line(`${succeeded ? 'succeeded' : 'a condition failed'} at version ${version}`)
    for (const result of results) await output.record(...fieldsOf(result))
  })
}

/** The client checks the shape. */
function parseTransaction(text: string): Transaction {
  try {
    return JSON.parse(text, decodeBase64) as Transaction
  } catch (cause) {
    const message = `the transaction is not valid JSON: ${messageOf(cause)}`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { cause })
  }
}

/** Takes `valueBase64`, as `--json` prints it, in the place of `value`. */
function decodeBase64(_: string, item: unknown): unknown {
  if (typeof item !== 'object' || item === null || !('valueBase64' in item)) return item
  const { valueBase64, ...others } = item
  const value = Buffer.from(String(valueBase64), 'base64')
  if (value.toString('base64') === valueBase64 && !('value' in others)) return { ...others, value }
  throw new Error('valueBase64 must be padded base64, and replaces value')
}

function fieldsOf({
  key,
  value,
  version,
  previousVersion,
}: OperationResult): (string | Uint8Array)[] {
  if (value !== null) return [key, value]
  if (version > 0) return [`${key} has version ${version}`]
  return [`${key} ${previousVersion === 0 ? 'does not exist' : 'is deleted'}`]
}
