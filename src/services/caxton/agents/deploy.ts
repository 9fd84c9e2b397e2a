import { createHash, randomBytes } from 'node:crypto'
import { CaxtonError, gateClosed } from '../base/errors.js'
import { isListOf, isRecord, isText } from '../base/json.js'
import {
  defaultRetry,
  isRetryOption,
  retryOptionHelp,
  withRetryOption,
} from '../invocations/retries.js'
import type { RetryOption } from '../invocations/retries.js'
import { invocationsGate, isAtLeast, outcomesGate } from '../state/commands.js'
import type { Format } from '../state/commands.js'
import type { AgentKind, AgentPlan, Limits } from '../state/types.js'
import { defaultConcurrency, priorities } from '../state/types.js'
import { limitMemory } from '../sandbox/memory-limit.js'
import { polyfillsFor } from '../sandbox/polyfills.js'
import { appendSourceMap, packScript, unpackScript } from '../sandbox/script-format.js'
import type { WorkerPool } from '../sandbox/pool.js'
import { publishTools } from './published-tools.js'

const MiB = 1024 * 1024

export const defaultLimits: Limits = {
  memoryBytes: 10 * MiB,
  turnMs: 5_000,
  mailbox: 1_000,
  mailboxBytes: 16 * MiB,
  stateBytes: MiB,
  concurrency: defaultConcurrency,
}

/** A script of this size contains libraries, which need more memory, and more time to parse a model's stream. */
const libraryBytesMin = 64 * 1024
const libraryLimits = { memoryBytes: 64 * MiB, turnMs: 30_000 }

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
  readonly secrets?: NonNullable<AgentPlan['secrets']>
  readonly fast?: boolean
  readonly restarts?: readonly string[]
  readonly limits?: Partial<Limits>
  readonly retry?: RetryOption
  readonly sessionKeys?: boolean
  readonly cancelWithCaller?: boolean
}

/** An agent that was checked, with its code. */
export interface CheckedAgent {
  readonly plan: AgentPlan
  readonly code: Buffer
  /** What was accepted, but may not do what its author expects. */
  readonly warnings: readonly string[]
}

const namePattern = /^[a-zA-Z0-9][a-zA-Z0-9._-]{0,62}$/
/** By format. */
const scriptVersions = { 2: 1, 3: 2, 4: 3, 5: 3, 6: 3, 7: 3, 8: 3 } as const
const codeBytesMax = 100 * MiB

/** Checks an agent as far as that is possible without a message: it must load, and say what it can do.
 *  @param format the newest that all nodes can run.
 *  @throws CaxtonError ERR_INVALID_AGENT with the reason. */
export async function checkAgent(
  pool: WorkerPool,
  given: GivenAgent,
  { format }: { readonly format: Format } = { format: 8 },
): Promise<CheckedAgent> {
  checkFields(given)
  checkGate(given, format)
  const { name, app = name, priority = 'normal', env = {}, fast = false } = given
  const source = Buffer.from(given.code ?? '', 'base64')
  if (source.length === 0) throw invalid(name, 'it has no code')
  if (source.length > codeBytesMax) throw invalid(name, `its code has ${source.length} bytes`)
  const kind = await kindOf(name, source)
  const script = kind === 'javascript' ? await storedScriptOf(source, format) : undefined
  const limits = {
    ...defaultLimits,
    ...(script?.hasLibraries === true ? libraryLimits : {}),
    ...given.limits,
    ...(fast ? { stateBytes: 0 } : {}),
  }
  const code = script?.code ?? limitedModule(name, source, limits)
  // In a worker: what an agent does while it loads is bounded there, and holds up nobody.
  const offers = await pool.describe({ name, app, kind, code, limits, env, state: [] })
  if (typeof offers === 'string') throw invalid(name, offers)
  const { tools, warnings } = await publishTools(offers.tools, {
    agent: name,
    format,
    compiles: (schema) => pool.compiles(app, schema),
  })
  const plan: AgentPlan = {
    name,
    app,
    kind,
    code: createHash('sha256').update(code).digest('hex'),
    priority: priorities[priority as keyof typeof priorities],
    limits,
    hosts: given.hosts ?? [],
    env,
    secrets: given.secrets ?? {},
    fast,
    restarts: given.restarts ?? [],
    ...(isAtLeast(format, 3) ? format3Of(given) : {}),
    ...(isAtLeast(format, 5) ? { cancelWithCaller: given.cancelWithCaller ?? false } : {}),
    ...offers,
    tools,
    description: given.description ?? '',
    capabilities: given.capabilities ?? [],
  }
  return { plan, code, warnings }
}

const format3Of = ({
  retry,
  sessionKeys = false,
}: GivenAgent): Pick<AgentPlan, 'retry' | 'sessionKeys' | 'loading'> => ({
  retry: withRetryOption(defaultRetry, retry),
  sessionKeys,
  loading: { at: Date.now(), seed: randomBytes(16).toString('hex') },
})

async function storedScriptOf(
  uploaded: Buffer,
  format: Format,
): Promise<{ code: Buffer; hasLibraries: boolean }> {
  const { source, sourceMap } = unpackScript(uploaded)
  const script =
    format === undefined
      ? Buffer.from(source)
      : packScript(await polyfillsFor(source), source, scriptVersions[format])
  // A node of an earlier release would load the source map into the agent's memory.
  const code = isAtLeast(format, 7)
    ? Buffer.from(appendSourceMap(script.toString(), sourceMap))
    : script
  return { code, hasLibraries: script.length >= libraryBytesMin }
}

type Check = (value: unknown) => boolean
const mapOf =
  (fits: Check): Check =>
  (value) =>
    isRecord(value) && Object.values(value).every(fits)
const isTexts: Check = (value) => isListOf(value, isText)
const isHeader: Check = (value) => isText(value) && /^[ -~]+$/.test(value)
const isLimits: Check = (value) =>
  isRecord(value) &&
  Object.entries(value).every(
    ([key, limit]) => key in defaultLimits && Number.isSafeInteger(limit) && Number(limit) > 0,
  )

const fields: Readonly<Record<keyof GivenAgent, readonly [fits: Check, expected: string]>> = {
  name: [
    (value) => isText(value) && namePattern.test(value),
    '1 to 63 letters, digits, dots, dashes or underscores',
  ],
  app: [isText, 'text'],
  code: [isText, 'base64'],
  description: [isText, 'text'],
  priority: [
    (value) => isText(value) && Object.hasOwn(priorities, value),
    `one of ${Object.keys(priorities).join(', ')}`,
  ],
  capabilities: [isTexts, 'a list of names'],
  restarts: [isTexts, 'a list of agents'],
  hosts: [isTexts, 'a list of hosts'],
  env: [mapOf(isText), 'a map of texts'],
  secrets: [
    mapOf(mapOf(isHeader)),
    'a map of hosts, each with a map of headers in printable ASCII',
  ],
  fast: [(value) => typeof value === 'boolean', 'true or false'],
  limits: [isLimits, `positive integers for ${Object.keys(defaultLimits).join(', ')}`],
  retry: [isRetryOption, retryOptionHelp],
  sessionKeys: [(value) => typeof value === 'boolean', 'true or false'],
  cancelWithCaller: [(value) => typeof value === 'boolean', 'true or false'],
}

function checkGate(
  { name, retry, sessionKeys, cancelWithCaller }: GivenAgent,
  format: Format,
): void {
  if (cancelWithCaller !== undefined && !isAtLeast(format, 5))
    throw gateClosed(`${name}: the setting cancelWithCaller needs`, outcomesGate)
  if (isAtLeast(format, 3) || (retry ?? sessionKeys) === undefined) return
  throw gateClosed(`${name}: the settings retry and sessionKeys need`, invocationsGate)
}

/** What is deployed is applied by every replica, so nothing of another type may pass. */
function checkFields(given: GivenAgent): void {
  for (const [key, value] of Object.entries({ ...given, name: given.name })) {
    if (!Object.hasOwn(fields, key))
      throw invalid(
        given.name,
        `there is no setting ${key}; known are ${Object.keys(fields).join(', ')}`,
      )
    const [fits, expected] = fields[key as keyof GivenAgent]
    if (!fits(value)) throw invalid(given.name, `${key} must be ${expected}`)
  }
  const stranger = Object.keys(given.secrets ?? {}).find(
    (host) => given.hosts?.includes(host) !== true,
  )
  if (stranger !== undefined)
    throw invalid(given.name, `it has secrets for ${stranger}; add that to its hosts`)
}

const wasmMagic = Buffer.from([0, 0x61, 0x73, 0x6d])

async function kindOf(name: string, code: Buffer): Promise<AgentKind> {
  if (!code.subarray(0, 4).equals(wasmMagic)) return 'javascript'
  const compiled = await WebAssembly.compile(code as Uint8Array<ArrayBuffer>).catch(
    (error: unknown) => {
      throw invalid(name, (error as Error).message)
    },
  )
  const exported = WebAssembly.Module.exports(compiled).map((entry) => entry.name)
  const kind = exported.includes('handle_message') ? 'module' : 'program'
  if (kind === 'program' && !exported.includes('_start'))
    throw invalid(name, 'the module exports neither handle_message nor _start')
  const foreign = WebAssembly.Module.imports(compiled).find(
    ({ module }) => !importedModules[kind].includes(module),
  )
  if (foreign === undefined) return kind
  throw invalid(name, `it imports ${foreign.module}.${foreign.name}; build it for WASI preview 1`)
}

const importedModules = {
  module: ['caxton', 'wasi_snapshot_preview1', 'env'],
  program: ['wasi_snapshot_preview1'],
}

function limitedModule(name: string, source: Buffer, { memoryBytes }: Limits): Buffer {
  try {
    return limitMemory(source, memoryBytes)
  } catch (error) {
    throw invalid(name, (error as Error).message)
  }
}

const invalid = (name: string, reason: string): CaxtonError =>
  new CaxtonError('ERR_INVALID_AGENT', 400, `${name} cannot be deployed: ${reason}`)
