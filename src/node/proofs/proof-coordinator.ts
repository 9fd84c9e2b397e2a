import { ClustorError } from '../../base/errors.js'
import type { Options } from '../../config/options.js'
import type { ControlChange } from '../../control-plane/control-command.js'
import { readList } from '../../control-plane/known-member.js'
import { readProof } from '../../control-plane/proofs.js'
import type { ReadGate } from '../../replica/reads/read-gate.js'
import type { ProofFacts } from '../../telemetry/facts.js'
import type { CallOptions } from '../../transport/wire/call-options.js'
import { asClustorError } from '../../transport/wire/control-codec.js'
import type { TaskGroup } from '../common/task-group.js'
import type { PartitionProof } from './partition-proof.js'

/** What the coordinator needs from its node. */
export interface ProofPorts {
  readonly tasks: TaskGroup
  readonly options: Pick<Options, 'readGate' | 'proofMs' | 'requestTimeoutMs' | 'answerBeforeSync'>
  /** Of the partitions that are open here, without `_control`. */
  readonly proofs: () => readonly PartitionProof[]
  readonly proofOf: (partition: string) => PartitionProof | undefined
  /** Whether there is a control plane, and it takes proofs. */
  readonly isInUse: () => boolean
  readonly tell: (change: ControlChange, timeoutMs: number) => Promise<unknown>
  readonly onProblem: (error: ClustorError) => void
}

/** Time for an election in `_control`. */
const roundMsMax = 2_000
/** A call has at most 60 KiB. */
const pageNotes = 100
/** With the pause before the first of them that is a minute by default. */
const missedProofsMax = 5

/** Stores durability proofs in `_control`: from time to time for what this node leads, and at once for reads that wait for one
 *  (docs/explanation/proofs.md). One round is under way at a time, and all who come meanwhile share the next. */
export class ProofCoordinator {
  readonly #ports: ProofPorts
  readonly #wanted = new Set<PartitionProof>()
  #running: Promise<void> = Promise.resolve()

  constructor(ports: ProofPorts) {
    this.#ports = ports
    ports.tasks.every('store durability proofs', ports.options.proofMs, () => this.#proveLed())
  }

  /** Undefined when reads wait for no proof. */
  gateOf(partition: string): ReadGate | undefined {
    const { options, proofOf } = this.#ports
    if (options.readGate !== 'proven') return undefined
    return async (read, { timeoutMs = options.requestTimeoutMs, signal }) => {
      const deadlineMs = performance.now() + timeoutMs
      const proof = proofOf(partition)
      const { value, appliedIndex } = await read
      if (proof === undefined) throw new ClustorError('ERR_CLOSED', 'the partition was closed')
      while (proof.loss === null && proof.provenIndex < appliedIndex) {
        await within(this.#prove(proof), { timeoutMs: deadlineMs - performance.now(), signal })
        if (proof.failure !== null) throw unproven(proof, proof.failure.error)
      }
      if (proof.loss !== null) throw proof.loss
      return value
    }
  }

  /** Whether the next periodic round would store a proof for it. */
  isOwed(proof: PartitionProof): boolean {
    const { options, isInUse } = this.#ports
    return isInUse() && !options.answerBeforeSync && isDue(proof)
  }

  /** Does not wait for that round. */
  async proveNow(proof: PartitionProof): Promise<void> {
    if (this.isOwed(proof)) await this.#prove(proof)
  }

  facts(): readonly ProofFacts[] {
    return this.#ports.proofs().map((proof) => ({
      partition: proof.replica.name,
      state: this.#stateOf(proof),
      provenIndex: proof.provenIndex,
      pendingEntries: proof.pendingEntries,
      loss: proof.loss?.message ?? null,
    }))
  }

  #stateOf({ failure, loss, provenIndex, pendingEntries }: PartitionProof): ProofFacts['state'] {
    const { readGate, proofMs } = this.#ports.options
    const graceMs = readGate === 'proven' ? 0 : missedProofsMax * proofMs
    const isOverdue = failure !== null && performance.now() - failure.sinceMs >= graceMs
    if (isOverdue || loss !== null) return 'LocalOnly'
    return provenIndex > 0 && pendingEntries === 0 ? 'ProofPublished' : 'Healthy'
  }

  async #proveLed(): Promise<void> {
    const { options, isInUse, proofs } = this.#ports
    // Entries that were answered before their sync may be missing after an honest crash.
    if (!isInUse() || options.answerBeforeSync) return
    await Promise.all(
      proofs()
        .filter(isDue)
        .map((proof) => this.#prove(proof)),
    )
  }

  /** Resolves when a round that began after the call is over. */
  #prove(proof: PartitionProof): Promise<void> {
    if (this.#wanted.size === 0) this.#running = this.#running.then(() => this.#round())
    this.#wanted.add(proof)
    return this.#running
  }

  async #round(): Promise<void> {
    const due = [...this.#wanted].filter((proof) => proof.pendingEntries > 0)
    this.#wanted.clear()
    const pages: Promise<void>[] = []
    while (due.length > 0) pages.push(this.#publish(due.splice(0, pageNotes)))
    await Promise.all(pages)
  }

  /** What goes wrong with one partition fails no other. */
  async #publish(page: readonly PartitionProof[]): Promise<void> {
    const offers = page.map((proof) =>
      attempt([proof], async () => ({ proof, note: await proof.offer() })),
    )
    const offered = (await Promise.all(offers)).filter((each) => each !== null)
    if (offered.length === 0) return
    const proofs = offered.map(({ proof }) => proof)
    await attempt(proofs, async () => {
      const change = { kind: 'note-proofs', proofs: offered.map(({ note }) => note) } as const
      const stored = readList(await this.#ports.tell(change, roundMsMax))
      await Promise.all(
        proofs.map((proof, at) => attempt([proof], () => this.#check(proof, stored[at]))),
      )
    })
  }

  async #check(proof: PartitionProof, stored: unknown): Promise<void> {
    await proof.check(readProof(stored))
    if (proof.loss !== null) this.#ports.onProblem(proof.loss)
  }
}

function isDue(proof: PartitionProof): boolean {
  const { loss, failure, isListed, replica } = proof
  const isOurs = failure !== null || (isListed && replica.activity.leads)
  return isOurs && loss === null && proof.pendingEntries > 0
}

/** Null when it failed; the proofs know why. */
async function attempt<Result>(
  proofs: readonly PartitionProof[],
  work: () => Promise<Result>,
): Promise<Result | null> {
  try {
    return await work()
  } catch (error) {
    for (const proof of proofs) proof.failed(asClustorError(error))
    return null
  }
}

/** A round goes on for the others when one read gives up. */
function within(round: Promise<void>, { timeoutMs, signal }: CallOptions): Promise<void> {
  return new Promise((resolve, reject) => {
    const end = (error?: ClustorError): void => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', abort)
      if (error === undefined) resolve()
      else reject(error)
    }
    const abort = (): void => end(new ClustorError('ERR_ABORTED', 'the caller aborted the read'))
    const late = (): void =>
      end(new ClustorError('ERR_TIMEOUT', 'the read got no durability proof before its deadline'))
    const timer = setTimeout(late, Math.max(0, timeoutMs ?? 0))
    signal?.addEventListener('abort', abort)
    if (signal?.aborted === true) abort()
    round.then(() => end(), end)
  })
}

const unproven = (
  { replica, provenIndex, pendingEntries }: PartitionProof,
  cause: ClustorError,
): ClustorError =>
  new ClustorError(
    cause.code,
    `readGate is "proven", and ${replica.name} gets no durability proof: ${cause.message}`,
    {
      cause,
      outcome: 'not-applied',
      fields: { ...cause.fields, reason: 'NeededForReadIndex', provenIndex, pendingEntries },
    },
  )
