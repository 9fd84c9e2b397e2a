import { createHash } from 'node:crypto'
import { CaxtonError } from '../base/errors.js'
import type { AgentKind, AgentPlan, Limits, Tool } from '../state/types.js'
import { priorities } from '../state/types.js'
import { limitMemory } from '../sandbox/memory-limit.js'
import type { WorkerPool } from '../sandbox/pool.js'
import type { SandboxPlan } from '../sandbox/protocol.js'

const MiB = 1024 * 1024

export const defaultLimits: Limits = {
  memoryBytes: 10 * MiB,
  turnMs: 5_000,
  mailbox: 1_000,
  stateBytes: MiB,
}

/** An agent as it is uploaded: its code in base64, and what its owner says about it. */
export interface GivenAgent {
  readonly name: string
  readonly app?: string
  readonly code?: string
  readonly description?: string
  readonly priority?: string
  readonly capabilities?: readonly string[]
  readonly hosts?: readonly string[]
  readonly env?: Readonly<Record<string, string>>
  readonly limits?: Partial<Limits>
}

/** An agent that was checked, with its code. */
export interface CheckedAgent {
  readonly plan: AgentPlan
  readonly code: Buffer
}

const namePattern = /^[a-zA-Z0-9][a-zA-Z0-9._-]{0,62}$/
const codeBytesMax = 100 * MiB

/** Checks an agent as far as that is possible without a message: it must load, and say what it can do.
 *  @throws CaxtonError ERR_INVALID_AGENT with the reason. */
export async function checkAgent(pool: WorkerPool, given: GivenAgent): Promise<CheckedAgent> {
  const { name, priority = 'normal' } = given
  if (!namePattern.test(name)) {
    throw invalid(name, 'a name has 1 to 63 letters, digits, dots, dashes or underscores')
  }
  if (!(priority in priorities)) {
    throw invalid(name, `priority is ${priority}; it must be ${Object.keys(priorities).join(', ')}`)
  }
  const source = Buffer.from(given.code ?? '', 'base64')
  if (source.length === 0) throw invalid(name, 'it has no code')
  if (source.length > codeBytesMax) throw invalid(name, `its code has ${source.length} bytes`)
  const limits = { ...defaultLimits, ...given.limits }
  const kind = kindOf(name, source)
  const code = kind === 'javascript' ? source : limitedModule(name, source, limits)
  const plan: AgentPlan = {
    name,
    app: given.app ?? name,
    kind,
    code: createHash('sha256').update(code).digest('hex'),
    priority: priorities[priority as keyof typeof priorities],
    limits,
    hosts: given.hosts ?? [],
    env: given.env ?? {},
    tools:
      kind === 'javascript'
        ? await describeScript(pool, { name, app: name, kind, code, limits, env: {}, state: [] })
        : [],
    description: given.description ?? '',
    capabilities: given.capabilities ?? [],
  }
  return { plan, code }
}

const wasmMagic = Buffer.from([0, 0x61, 0x73, 0x6d])

function kindOf(name: string, code: Buffer): AgentKind {
  if (!code.subarray(0, 4).equals(wasmMagic)) return 'javascript'
  const exported = WebAssembly.Module.exports(compile(name, code)).map((entry) => entry.name)
  if (exported.includes('handle_message')) return 'module'
  if (exported.includes('_start')) return 'program'
  throw invalid(name, 'the module exports neither handle_message nor _start')
}

function compile(name: string, code: Buffer): WebAssembly.Module {
  try {
    return new WebAssembly.Module(code as Uint8Array<ArrayBuffer>)
  } catch (error) {
    throw invalid(name, (error as Error).message)
  }
}

function limitedModule(name: string, source: Buffer, { memoryBytes }: Limits): Buffer {
  try {
    return limitMemory(source, memoryBytes)
  } catch (error) {
    throw invalid(name, (error as Error).message)
  }
}

/** Loads a script in a worker: what it does while it loads is bounded, and holds up nobody. */
async function describeScript(pool: WorkerPool, plan: SandboxPlan): Promise<Tool[]> {
  const described = await pool.describe(plan)
  if (typeof described === 'string') throw invalid(plan.name, described)
  return described
}

const invalid = (name: string, reason: string): CaxtonError =>
  new CaxtonError('ERR_INVALID_AGENT', 400, `${name} cannot be deployed: ${reason}`)
