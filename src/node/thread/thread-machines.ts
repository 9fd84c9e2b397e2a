/** Typed partitions of a node in a thread of its own. The program encodes and decodes, so only bytes cross. */
import { ClustorError } from '../../base/errors.js'
import { checkedCode, codeOf } from '../../machine/definition.js'
import type { AnyDefinition, MachineAccess, MachineQueryOptions } from '../../machine/handle.js'
import { createReplicated } from '../../machine/leader-job.js'
import type { LeadershipAccess, Replicated } from '../../machine/leader-job.js'
import type { MachineCode } from '../../machine/metadata/machine-code.js'
import type { StatementsRequest } from '../../machine/entries/sql-partition.js'
import type { CallOptions } from '../../transport/wire/call-options.js'
import type { Machines } from '../control/directory-reconciler.js'
import { accessOfHandle } from '../machines/typed-partitions.js'
import type { ReplicateOptions, TypedPartitions } from '../machines/typed-partitions.js'
import type { ThreadCalls } from './thread-calls.js'

/** The program's side: see Node.replicate. */
export async function replicateInThread<Definition extends AnyDefinition>(
  calls: ThreadCalls,
  node: Pick<LeadershipAccess, 'partition' | 'closing' | 'onProblem'>,
  definition: Definition,
  options: ReplicateOptions,
): Promise<Replicated<Definition>> {
  const code = checkedCode(definition)
  const call = <Value>(method: string, argument: unknown, given?: CallOptions): Promise<Value> =>
    calls.call({ typed: node.partition }, method, [argument], given)
  await call('replicate', outlineOf(code), options)
  return createReplicated(code, {
    ...node,
    propose: async (payload, given) => ({ result: await call('propose', payload, given) }),
    query: (request, given) => call('query', request, given),
    statements: (request, given) => call('statements', request, given),
    nextTerm: (known, signal) => call('nextTerm', known, { signal }),
    confirm: (term) => call('confirm', term),
  })
}

/** The thread's side. */
export class ThreadMachines {
  readonly #node: Pick<TypedPartitions, 'replicate'>
  readonly #machines: Machines
  readonly #open = new Map<string, (Required<MachineAccess> & LeadershipAccess) | undefined>()

  constructor(node: Pick<TypedPartitions, 'replicate'>, machines: Machines = {}) {
    this.#node = node
    this.#machines = machines
  }

  async answer(
    partition: string,
    method: string,
    argument: unknown,
    options: ReplicateOptions & MachineQueryOptions,
  ): Promise<unknown> {
    const access = this.#open.get(partition)
    if (method === 'replicate' || access === undefined) {
      const definition = this.#find(String(argument), options.machine)
      const handle = await this.#node.replicate(partition, definition, options)
      this.#open.set(partition, accessOfHandle.get(handle))
      return undefined
    }
    switch (method) {
      case 'propose':
        return (await access.propose(argument as Uint8Array, options)).result
      case 'query':
        return access.query(argument as Uint8Array, options)
      case 'statements':
        return access.statements(argument as StatementsRequest, options)
      case 'nextTerm':
        return access.nextTerm(argument as number, options.signal ?? access.closing)
      default:
        return access.confirm(argument as number)
    }
  }

  /** The thread has its own instance of the module, so a definition is recognized by its outline. */
  #find(outline: string, wanted: string | undefined): AnyDefinition {
    const found = Object.entries(this.#machines).filter(([kind, factory]) => {
      const code = codeOf(factory)
      return code !== undefined && outlineOf(code) === outline && (wanted ?? kind) === kind
    })
    const [first] = found
    if (first !== undefined && found.every(([, factory]) => factory === first[1])) {
      return first[1] as AnyDefinition
    }
    const message =
      first === undefined
        ? "replicate needs the definition to be in the export machines of the thread's module"
        : `the definition could be ${found.map(([kind]) => kind).join(' or ')}; name one with the option machine`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }
}

const outlineOf = ({ newest: { version, commands, queries } }: MachineCode): string =>
  JSON.stringify([version, [...commands.keys()], [...queries.keys()]])
