import { setTimeout as pause } from 'node:timers/promises'
import type { Command } from 'commander'
import { ClustorError } from '../../client.js'
import type { KeyValueClient, LeaseInfo } from '../../client.js'
import { connect } from '../connect.js'
import type { CommandContext } from '../context.js'
import { exitCodes } from '../exit-codes.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags, readDuration, readPositive } from '../flags.js'
import { formatAge } from '../quantities.js'

interface LeaseFlags extends ClientFlags {
  readonly keepAlive?: true
}

type Action<Argument> = (
  store: KeyValueClient,
  argument: Argument,
  flags: LeaseFlags,
  context: CommandContext,
) => Promise<void>

/** `clustor lease ...`: leases that keys share. */
export function addLease(program: Command, context: CommandContext): void {
  const lease = program.command('lease').description('grant, renew, show or revoke a lease')
  const add = (name: string, description: string, action: Action<number>): Command =>
    addAction(lease.command(name).description(description), action, context)
  add('grant', 'create a lease and print its id, for put --lease', grant).argument(
    '<ttl>',
    'a duration such as 30s',
    readDuration,
  )
  add('renew', 'start the TTL of a lease again', renew)
    .argument('<id>', 'from lease grant', readPositive)
    .option('--keep-alive', 'go on renewing until Ctrl-C')
  add('show', 'print the remaining time and the keys of a lease', show).argument(
    '<id>',
    'from lease grant',
    readPositive,
  )
  add('revoke', 'end a lease and delete its keys', revoke).argument(
    '<id>',
    'from lease grant',
    readPositive,
  )
}

/** `clustor ttl KEY`: how long a key still lives. */
export function addTtl(program: Command, context: CommandContext): void {
  const command = program
    .command('ttl')
    .description('print the time until a key expires')
    .argument('<key>')
  addAction<string>(
    command,
    async (store, key, flags) => {
      const info = await store.timeToLive(key, { signal: context.signal })
      print(info, `${key} does not exist, or does not expire`, flags, context)
    },
    context,
  )
}

function addAction<Argument>(
  command: Command,
  action: Action<Argument>,
  context: CommandContext,
): Command {
  return addClientFlags(command, context).action(async (argument: Argument, flags: LeaseFlags) => {
    await using client = await connect(flags, context)
    await action(client.keyValue(flags.partition), argument, flags, context)
  })
}

const grant: Action<number> = async (store, ttlMs, flags, { signal, output }) => {
  const { id } = await store.lease({ ttlMs, keepAlive: false, signal })
  if (flags.json) output.json({ id, ttlMs })
  else output.line(String(id))
}

const renew: Action<number> = async (store, id, flags, { signal, output }) => {
  const ttlMs = await store.renewLease(id, { signal })
  if (flags.json) output.json({ id, ttlMs })
  else output.line(`lease ${id} is renewed for ${formatTime(ttlMs)}`)
  while (flags.keepAlive && !signal.aborted) {
    try {
      await pause(Math.min(ttlMs / 4, 60_000), undefined, { signal })
      await store.renewLease(id, { signal })
    } catch (error) {
      if (error instanceof ClustorError && !error.retryable && error.code !== 'ERR_ABORTED') {
        throw error
      }
    }
  }
}

const show: Action<number> = async (store, id, flags, context) => {
  const info = await store.leaseInfo(id, { signal: context.signal })
  print(info, `there is no lease ${id}`, flags, context)
  if (!flags.json) for (const key of info?.keys ?? []) await context.output.record(key)
}

const revoke: Action<number> = async (store, id, flags, { signal, output }) => {
  const existed = await store.revokeLease(id, { signal })
  if (flags.json) output.json({ id, existed })
  else output.line(`lease ${id} ${existed ? 'is revoked' : 'did not exist'}`)
}

function print(
  info: LeaseInfo | null,
  missing: string,
  { json }: ClientFlags,
  context: CommandContext,
): void {
  const { output } = context
  if (info === null) context.exitCode = exitCodes.failed
  if (json) output.json(info)
  else if (info === null) output.note(`clustor: ${missing}`)
  else {
    const left = `${formatTime(info.remainingMs)} of ${formatTime(info.ttlMs)} left`
    output.line(info.id === null ? left : `lease ${info.id}: ${left}`)
  }
}

const formatTime = (durationMs: number): string =>
  durationMs < 2_000 ? `${durationMs} ms` : formatAge(durationMs)
