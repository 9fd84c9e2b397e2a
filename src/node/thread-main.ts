/** The thread of a node that has one of its own: it opens the node, and answers what the program asks. */
import { parentPort, workerData } from 'node:worker_threads'

import type { MachineFactory, StateMachine } from '../apply/state-machine.js'
import { ClustorError } from '../base/errors.js'
import type { LogIndex, ReplicaId } from '../base/ids.js'
import type { MountOptions } from '../config/mounts.js'
import { callsOf } from '../key-value/client.js'
import type { MembershipChange } from '../raft/membership.js'
import type { Replica, SubscribeOptions } from '../replica/replica.js'
import type { CallOptions } from '../transport/wire/call-options.js'
import type { Mount } from './databases/mounts.js'
import { Node } from './node.js'
import type { NodeOptions } from './node-options.js'
import { plainNodeStatus, plainStatus } from '../replica/status/node-status.js'
import { ThreadLocks } from './thread/thread-locks.js'
import { ThreadMachines } from './thread/thread-machines.js'
import { Outbox, packed, plainError } from './thread/thread-messages.js'
import type { Reply, Request } from './thread/thread-messages.js'

type Call = Extract<Request, { readonly kind: 'call' }>

const { module, options } = workerData as { readonly module: string; readonly options: NodeOptions }
const port = parentPort
if (port === null) throw new Error('this module is the beginning of a thread')

const outbox = new Outbox<Reply>(port, (reply, error) => {
  if (reply.kind !== 'problem')
    outbox.send({ kind: 'refusal', id: reply.id, error: plainError(uncrossable(error)) })
})
const aborts = new Map<number, AbortController>()
let machines: Readonly<Record<string, unknown>> = {}
const mounts = new Map<string, Mount>()
let node: Node
let locks: ThreadLocks
let typed: ThreadMachines

port.on('message', (requests: readonly Request[]) => {
  for (const request of requests) {
    if (request.kind === 'abort') aborts.get(request.id)?.abort()
    else answer(request)
  }
})

function answer(call: Call): void {
  const { id } = call
  const abort = call.mayEnd ? new AbortController() : null
  if (abort !== null) aborts.set(id, abort)
  const end = (reply: Reply): void => {
    if (abort !== null) aborts.delete(id)
    outbox.send(reply)
  }
  run(call, abort?.signal).then(
    (value) => {
      end({ kind: 'answer', id, value: packed(value) })
    },
    (error: unknown) => {
      end({ kind: 'refusal', id, error: plainError(error) })
    },
  )
}

async function run(
  { callee, method, ...call }: Call,
  signal: AbortSignal | undefined,
): Promise<unknown> {
  const args = call.arguments.slice(0, -1)
  if (callee === 'node') return nodeCalls[method]?.(...(args as string[]))
  if (callee === 'cluster') {
    const administration = node.cluster as unknown as Record<string, (request: unknown) => unknown>
    return administration[method]?.(args[0])
  }
  if (callee === 'key-value') {
    return callKeyValue(method, args, { ...(call.arguments.at(-1) as CallOptions), signal })
  }
  const callOptions = { ...(call.arguments.at(-1) as CallOptions), signal }
  if (callee === 'locks') return locks.answer(method, args[0], callOptions)
  if ('typed' in callee) return typed.answer(callee.typed, method, args[0], callOptions)
  const partition = node.partition(callee.partition)
  if (partition === undefined) {
    throw new ClustorError('ERR_CLOSED', `partition ${callee.partition} is not open`)
  }
  // The node holds replicas; programs see part of them.
  return partitionCalls[method]?.(partition as Replica, args, callOptions)
}

async function callKeyValue(
  method: string,
  [partition, bytes]: readonly unknown[],
  callOptions: CallOptions,
): Promise<unknown> {
  const calls = callsOf(node.keyValue(partition as string))
  if (method === 'history') return calls.history?.(callOptions)
  if (method === 'query') return new Uint8Array(await calls.query(bytes as Uint8Array, callOptions))
  const { result } = await calls.propose(bytes as Uint8Array, callOptions)
  return { result: new Uint8Array(result) }
}

const nodeCalls: Readonly<Record<string, (...names: string[]) => Promise<unknown>>> = {
  open: async () => {
    machines = (await import(module)) as Readonly<Record<string, unknown>>
    const { machines: kinds } = machines as Pick<NodeOptions, 'machines'>
    const onProblem = (error: ClustorError): void =>
      outbox.send({ kind: 'problem', error: plainError(error) })
    node = await Node.open({
      ...options,
      onProblem,
      ...(kinds === undefined ? {} : { machines: kinds }),
    })
    locks = new ThreadLocks(node)
    typed = new ThreadMachines(node, kinds)
  },
  openPartition: async (name = '', machine = '') => {
    // The calls from the other thread need the running replica, not a pending handle.
    if (machines['machines'] === undefined) await node.ready()
    await node.openPartition(name, { stateMachine: factoryOf(machine) })
  },
  whenOpen: async (name = '') => {
    await node.whenOpen(name)
  },
  mount: async (partition = '', path = '', mountOptions: unknown) => {
    const mount = await node.mount(partition, path, mountOptions as MountOptions)
    mounts.set(mount.path, mount)
    return mount.path
  },
  unmount: async (path = '') => mounts.get(path)?.close(),
  closePartition: (name = '') => node.closePartition(name),
  ready: () => node.ready(),
  status: () => Promise.resolve(plainNodeStatus(node.status())),
  drain: () => node.drain(),
  close: () => node.close(),
}

type PartitionCall = (
  partition: Replica,
  args: readonly unknown[],
  options: CallOptions,
) => Promise<unknown>

/** A partition can change between the program's `status` and its `nextChange`, which must not wait for another change then. */
const watches = new WeakMap<Replica, { hasChanged: boolean }>()

function watchFromNow(partition: Replica): void {
  if (watches.get(partition)?.hasChanged === false) return
  const watch = { hasChanged: false }
  watches.set(partition, watch)
  partition.nextChange().then(
    () => (watch.hasChanged = true),
    // The program's own `nextChange` reports that the partition has stopped.
    () => undefined,
  )
}

const partitionCalls: Readonly<Record<string, PartitionCall>> = {
  propose: async (partition, [payload], callOptions) => {
    const { result, ...applied } = await partition.propose(payload as Uint8Array, callOptions)
    return { ...applied, result: packed(result) }
  },
  openSession: async (partition, _, callOptions) => {
    const { id, history } = await partition.openSession(callOptions)
    return { id, history }
  },
  closeSession: (partition, [session], callOptions) =>
    partition.closeSession(session as LogIndex, callOptions),
  read: async (partition, [method, args], callOptions) =>
    partition.read((machine) => ask(machine, method, args), callOptions),
  readAt: (partition, [index, method, args], callOptions) =>
    partition.readAt(index as LogIndex, (machine) => ask(machine, method, args), callOptions),
  readLocal: async (partition, [method, args]) => {
    const { value, appliedIndex } = partition.readLocal((machine) => ask(machine, method, args))
    return { value: packed(await value), appliedIndex }
  },
  changes: async (partition, [start], { signal }) => {
    const pages = partition.subscribePages({ ...(start as SubscribeOptions), signal })
    const page = await pages.next()
    await pages.return()
    return page.value?.map(({ payload, ...change }) => ({ ...change, payload: packed(payload) }))
  },
  changeMembership: (partition, [change], callOptions) =>
    partition.changeMembership(change as MembershipChange, callOptions),
  transferLeadership: (partition, [to], callOptions) =>
    partition.transferLeadership(to as ReplicaId, callOptions),
  snapshot: (partition) => partition.snapshot(),
  compact: (partition) => partition.compact(),
  status: (partition) => {
    watchFromNow(partition)
    return Promise.resolve(plainStatus(partition.status()))
  },
  nextChange: (partition) => {
    const watch = watches.get(partition)
    watches.delete(partition)
    return watch?.hasChanged === true ? Promise.resolve() : partition.nextChange()
  },
}

/** Calls a method of a machine by its name. */
function ask(machine: StateMachine, method: unknown, args: unknown): unknown {
  const methods = machine as unknown as Record<string, unknown>
  const called = methods[String(method)]
  if (typeof called === 'function') return called.apply(machine, args) as unknown
  const message = `the state machine has no method ${String(method)}`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message)
}

function factoryOf(name: string): MachineFactory {
  const factory = machines[name]
  if (typeof factory === 'function') return factory as MachineFactory
  const message = `${module} exports no function ${name} that makes a state machine`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message)
}

const uncrossable = (cause: Error): ClustorError =>
  new ClustorError('ERR_RESULT_GONE', `the answer cannot leave the thread: ${cause.message}`, {
    outcome: 'unknown',
  })
