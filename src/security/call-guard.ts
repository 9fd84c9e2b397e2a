import { ClustorError, messageOf } from '../base/errors.js'
import { hasCertificate } from './admission.js'
import { AuditLog, auditFileIn, isRecordable, lossCall } from './audit-log.js'
import type { AuditEntry, OpenedAuditLog } from './audit-log.js'
import type { BreakGlass } from './break-glass.js'
import { breakGlassScopes } from './break-glass.js'
import type { Caller, CallerRole } from './identity.js'
import { mayDo } from './identity.js'
import { scopeOfRiskyOverride } from './risky-overrides.js'

/** A call to a node. */
export interface GuardedCall {
  /** The name shown in the audit log and in errors, such as `removeNode`. */
  readonly call: string
  /** The lowest role that may make the call. */
  readonly needed: CallerRole
  /** Recorded in the audit log; an audited call fails if their JSON exceeds 4,096 characters. */
  readonly arguments: Readonly<Record<string, unknown>>
}

/** What a guard asks its node, which may be joining or leaving its cluster. */
interface GuardedNode {
  /** Whether it knows the roles and revocations of its cluster. */
  knowsRules(): boolean
  /** @throws ERR_UNAVAILABLE for a call that another node must answer. */
  assertServes(call: GuardedCall): void
}

/** Lines that could not be written, and that the log does not count yet. */
interface AuditLoss {
  readonly count: number
  /** When the first was lost, in ISO 8601 format. */
  readonly since: string
  readonly error: string
}

const settledNode: GuardedNode = { knowsRules: () => true, assertServes: () => undefined }

/** Who is refused again and again fills no disk: the same refusal is written once a minute. */
const refusalMs = 60_000
const refusalsMax = 1_000

/** Decides who may change something, and writes it down before it happens. */
export class CallGuard {
  readonly #open: () => Promise<OpenedAuditLog>
  readonly #onProblem: (error: ClustorError) => void
  readonly #node: GuardedNode
  /** The log is opened for the first line: a node that nobody administers has none. */
  #opening: Promise<OpenedAuditLog> | null = null
  /** Serial of a used break-glass certificate → the call that it may repeat after a lost answer. */
  readonly #used = new Map<string, string | null>()
  /** When each refusal was written last. */
  readonly #refusals = new Map<string, number>()

  #loss: AuditLoss | null = null
  #recordingLoss: Promise<void> | null = null

  /** The guard of a node, which writes into its data directory. */
  static of(
    { dataDir, nodeId }: { readonly dataDir: string; readonly nodeId: string },
    onProblem: (error: ClustorError) => void,
    node: GuardedNode,
  ): CallGuard {
    return new CallGuard(() => AuditLog.open(auditFileIn(dataDir), nodeId), onProblem, node)
  }

  constructor(
    open: () => Promise<OpenedAuditLog>,
    onProblem: (error: ClustorError) => void,
    node = settledNode,
  ) {
    this.#node = node
    this.#open = open
    this.#onProblem = onProblem
  }

  /** A node that joins forwards calls to its cluster before it can tell whether a certificate was revoked there.
   *  @throws ERR_UNAVAILABLE for a caller with a certificate, until it can. */
  assertVerified(caller: Caller): void {
    if (!hasCertificate(caller) || this.#node.knowsRules()) return
    const message =
      'this node is still joining its cluster and cannot check certificate revocations yet: retry, or use another node'
    throw new ClustorError('ERR_UNAVAILABLE', message)
  }

  /** Lets a call pass that its caller may make. What only reads leaves no trace. @throws ERR_FORBIDDEN, ERR_TOO_LARGE, ERR_UNAVAILABLE */
  async pass(caller: Caller, call: GuardedCall): Promise<void> {
    const isAllowed = mayDo(caller.role, call.needed) && mayTakeRisk(caller, call)
    // A call that is sent elsewhere writes no audit record and uses up no break-glass certificate.
    if (isAllowed || caller.breakGlass !== undefined) this.#node.assertServes(call)
    if (mayDo('observer', call.needed)) {
      if (!isAllowed) throw forbidden(caller, call)
      return
    }
    this.assertVerified(caller)
    if (!isRecordable(call.arguments)) {
      await this.refused(caller, call)
      const message = `the arguments of ${call.call} are too large for the audit log; send only those that it takes`
      throw new ClustorError('ERR_TOO_LARGE', message)
    } else if (isAllowed) {
      // A disk that is full must not keep anybody from mending it.
      await this.#write(caller, call, 'allowed').catch(this.#noteLoss)
    } else {
      await this.#breakGlass(caller, call)
    }
  }

  /** Records that a caller was refused, for whatever reason. */
  async refused(caller: Caller, call: GuardedCall): Promise<void> {
    const key = `${caller.name} ${call.call}`
    const nowMs = Date.now()
    if (nowMs - (this.#refusals.get(key) ?? 0) < refusalMs) return
    if (this.#refusals.size >= refusalsMax) this.#refusals.clear()
    this.#refusals.set(key, nowMs)
    await this.#write(caller, call, 'refused').catch(this.#noteLoss)
  }

  /** @internal Null while no line is missing from the log. */
  get loss(): AuditLoss | null {
    return this.#loss
  }

  /** @internal Writes a line that counts the lost ones, if there are any. A failure leaves them to the next attempt. */
  recordLoss(): Promise<void> {
    if (this.#loss === null) return Promise.resolve()
    return (this.#recordingLoss ??= this.#writeLoss(this.#loss)
      .catch(() => undefined)
      .finally(() => (this.#recordingLoss = null)))
  }

  /** Waits for pending audit records, then closes the audit log if it was opened. */
  async close(): Promise<void> {
    await this.recordLoss()
    const opened = await this.#opening?.catch(() => null)
    await opened?.log.close()
  }

  readonly #noteLoss = (error: ClustorError): void => {
    const { count = 0, since = new Date().toISOString() } = this.#loss ?? {}
    this.#loss = { count: count + 1, since, error: messageOf(error) }
    this.#onProblem(error)
  }

  async #writeLoss(loss: AuditLoss): Promise<void> {
    const log = await this.#log()
    await log.write({
      ...{ caller: 'local', role: 'admin', call: lossCall, arguments: { ...loss } },
      ...{ decision: 'allowed', breakGlass: null },
    })
    // More may have been lost meanwhile.
    const count = (this.#loss?.count ?? 0) - loss.count
    this.#loss = count > 0 ? { ...loss, count } : null
  }

  async #log(): Promise<AuditLog> {
    this.#opening ??= this.#open()
    try {
      const { log, records } = await this.#opening
      for (const { decision, breakGlass } of records.splice(0)) {
        if (decision === 'allowed' && breakGlass !== null) this.#used.set(breakGlass.serial, null)
      }
      return log
    } catch (error) {
      this.#opening = null
      throw error
    }
  }

  /** Without its line in the log no such call is let through. */
  async #breakGlass(caller: Caller, call: GuardedCall): Promise<void> {
    if (caller.breakGlass !== undefined) await this.#log()
    const why = whyNot(caller, call, this.#used)
    if (why !== null) {
      await this.refused(caller, call)
      throw why
    }
    this.#used.set(caller.breakGlass?.serial ?? '', repetitionOf(call))
    await this.#write(caller, call, 'allowed')
  }

  async #write(caller: Caller, call: GuardedCall, decision: AuditEntry['decision']): Promise<void> {
    if (this.#loss !== null) await this.recordLoss()
    const log = await this.#log()
    const { name, role, breakGlass = null } = caller
    const { call: called, arguments: given } = call
    await log.write({
      ...{ caller: name, role, call: called, arguments: given, decision },
      breakGlass: breakGlass && pick(breakGlass),
    })
  }
}

/** A role is not enough for a risky override, except that of an administrator who has no certificate, as on the node's own machine. */
const mayTakeRisk = (caller: Caller, { call, arguments: given }: GuardedCall): boolean =>
  scopeOfRiskyOverride(call, given) === null || (!hasCertificate(caller) && caller.role === 'admin')

const pick = ({ scope, ticket, serial }: BreakGlass): AuditEntry['breakGlass'] => ({
  scope,
  ticket,
  serial,
})

/** What tells the same call, made again, from another one; null for a call without a key. */
const repetitionOf = ({ call, arguments: given }: GuardedCall): string | null =>
  typeof given['idempotencyKey'] === 'string' ? JSON.stringify([call, given]) : null

function whyNot(
  caller: Caller,
  call: GuardedCall,
  used: ReadonlyMap<string, string | null>,
): ClustorError | null {
  const { breakGlass } = caller
  const risk = scopeOfRiskyOverride(call.call, call.arguments)
  if (risk !== null && breakGlass?.scope !== risk) {
    const message = `this override relaxes a safeguard, and needs a break-glass certificate: clustor security issue --break-glass ${risk}`
    return new ClustorError('ERR_FORBIDDEN', message, { fields: { scope: risk, call: call.call } })
  }
  const isOtherOverride = call.call === 'setOverride' && risk === null
  if (breakGlass === undefined || isOtherOverride) return forbidden(caller, call)
  const { scope, serial } = breakGlass
  const calls: readonly string[] = breakGlassScopes[scope]
  if (!calls.includes(call.call)) {
    const message = `${scope} permits ${calls.join(', ')}, not ${call.call}`
    return new ClustorError('ERR_FORBIDDEN', message, { fields: { scope, call: call.call } })
  }
  const before = used.get(serial)
  if (before === undefined || (before !== null && before === repetitionOf(call))) return null
  const message = `break-glass certificate ${serial} was used on this node; issue another one`
  return new ClustorError('ERR_FORBIDDEN', message, { fields: { serial } })
}

/** The refusal of a caller who lacks a role. */
export const forbidden = (
  { name, role }: Caller,
  { call, needed }: Pick<GuardedCall, 'call' | 'needed'>,
): ClustorError =>
  new ClustorError('ERR_FORBIDDEN', `${name} has the role ${role}; ${call} needs ${needed}`, {
    fields: { role, needed },
  })
