import type { Command } from 'commander'
import { Option } from 'commander'
import { jsonLine } from '../../base/json-line.js'
import { ClustorError } from '../../client.js'
import type { Client, Election, KeyValueClient, Leader, Lock } from '../../client.js'
import { holderName, lockPartition, openLockStore } from '../../client/cluster-lock.js'
import { connect, connectToAny, partitionsOf } from '../connect.js'
import type { CommandContext } from '../context.js'
import { exitCodes } from '../exit-codes.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags, readDuration } from '../flags.js'
import { runLocked } from '../locked-command.js'
import { valueFields } from '../value-fields.js'

interface HoldFlags extends ClientFlags {
  readonly ttl: number
}

interface LockFlags extends HoldFlags {
  readonly wait?: number
  readonly try?: true
}

interface LeaderFlags extends ClientFlags {
  readonly watch?: true
}

type TakeLock = (store: KeyValueClient) => Promise<Lock | null>

/** `clustor lock NAME -- COMMAND`: runs a command while it holds a lock. */
export function addLock(program: Command, context: CommandContext): void {
  const command = program
    .command('lock')
    .description('run a command while holding a lock')
    .argument('<name>')
    .option('--wait <duration>', 'give up after this long (default: never)', readDuration)
    .addOption(new Option('--try', 'give up at once if the lock is taken').conflicts('wait'))
  addHoldFlags(command, context).action(async (name: string, words: string[], flags: LockFlags) => {
    const isDefault =
      command.getOptionValueSource('partition') === 'default' && flags.partition === 'default'
    const mayBeMissing = isDefault || flags.partition === lockPartition
    await using client = await (mayBeMissing ? connectToAny : connect)(flags, context)
    const value = holderName()
    const options = { ttlMs: flags.ttl, value, timeoutMs: flags.wait, signal: context.signal }
    const take: TakeLock = (store) =>
      flags.try ? store.tryLock(name, options) : store.lock(name, options)
    if (flags.partition === lockPartition) await openLockStore(client)
    const lock = await (isDefault
      ? takeByDefault(client, take, context)
      : take(client.keyValue(flags.partition)))
    if (lock === null) throw new ClustorError('ERR_BUSY', `the lock ${name} is taken`)
    await hold(lock, words, flags, context)
  })
}

/** Uses the partition `default` if that is a key-value store, and otherwise the locks of `withLock`. */
async function takeByDefault(
  client: Client,
  take: TakeLock,
  { signal }: CommandContext,
): Promise<Lock | null> {
  try {
    if (await mayHaveDefault(client, signal)) return await take(client.keyValue('default'))
  } catch (error) {
    if (!(error instanceof ClustorError) || error.code !== 'ERR_MACHINE_MISMATCH') throw error
  }
  return take(await openLockStore(client))
}

/** A node that has just started may know no partition yet, and must not choose another lock than its peers. */
async function mayHaveDefault(client: Client, signal: AbortSignal): Promise<boolean> {
  const held = partitionsOf(await client.status({ signal }))
  if (held.length === 0 || held.includes('default')) return true
  return (await client.cluster.partitions()).some(({ partition }) => partition === 'default')
}

/** `clustor elect NAME VALUE -- COMMAND`: runs a command while it leads an election. */
export function addElect(program: Command, context: CommandContext): void {
  const command = program
    .command('elect')
    .description('run a command while leading an election')
    .argument('<name>')
    .argument('<value>', 'what clustor leader prints, such as an address')
  addHoldFlags(command, context).action(
    async (name: string, value: string, words: string[], flags: HoldFlags) => {
      await using client = await connect(flags, context)
      const election = client.keyValue(flags.partition).election(name)
      const lock = await election.campaign(value, { ttlMs: flags.ttl, signal: context.signal })
      await hold(lock, words, flags, context)
    },
  )
}

/** `clustor leader NAME`: prints who leads an election. */
export function addLeader(program: Command, context: CommandContext): void {
  const command = program
    .command('leader')
    .description("print the value of an election's leader")
    .argument('<name>')
    .option('--watch', 'print each new leader until Ctrl-C, and an empty line for none')
  addClientFlags(command, context).action(async (name: string, flags: LeaderFlags) => {
    await using client = await connect(flags, context)
    const election = client.keyValue(flags.partition).election(name)
    if (flags.watch) {
      await observe(election, flags, context)
      return
    }
    const leader = await election.leader({ signal: context.signal })
    if (leader === null) context.exitCode = exitCodes.failed
    if (leader === null && !flags.json) context.output.note(`clustor: ${name} has no leader`)
    else await context.output.record(formatLeader(leader, flags))
  })
}

function addHoldFlags(command: Command, context: CommandContext): Command {
  command
    .argument('[command...]', 'after --; without one, hold on until Ctrl-C')
    .option('--ttl <duration>', 'how long others wait if this process dies', readDuration, 10_000)
  return addClientFlags(command, context)
}

async function hold(
  lock: Lock,
  [file, ...args]: readonly string[],
  flags: HoldFlags,
  context: CommandContext,
): Promise<void> {
  const { output } = context
  try {
    if (file !== undefined) {
      context.exitCode = await runLocked(lock, { file, args }, context)
      return
    }
    if (flags.json) output.json({ key: lock.key, token: lock.token })
    else output.line(String(lock.token))
    await new Promise((resolve) => {
      if (lock.signal.aborted) resolve(undefined)
      lock.signal.addEventListener('abort', resolve)
      context.stopped().then(resolve, resolve)
    })
    lock.signal.throwIfAborted()
  } finally {
    // The exit code is the command's, and the lease ends by itself.
    await lock.release({ timeoutMs: Math.min(flags.timeout, 2_000) }).catch(() => {
      output.note('clustor: the lock could not be released; it ends with its TTL')
    })
  }
}

async function observe(
  election: Election,
  flags: LeaderFlags,
  { signal, output }: CommandContext,
): Promise<void> {
  try {
    for await (const leader of election.observe({ signal, timeoutMs: flags.timeout })) {
      await output.record(formatLeader(leader, flags))
    }
  } catch (error) {
    if (!signal.aborted) throw error
  }
}

function formatLeader(leader: Leader | null, { json }: ClientFlags): string | Uint8Array {
  if (json) return jsonLine(leader && { token: leader.token, ...valueFields(leader.value) })
  return leader === null ? '' : leader.value
}
