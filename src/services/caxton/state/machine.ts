import type { CommittedBatch, CommittedEntry, SnapshotMoment, StateMachine } from 'clustor'
import {
  admitTurn,
  changeState,
  countTurn,
  isOwnAnswer,
  newResident,
  noteOutcome,
  outcomeOf,
  postpone,
  redeploy,
  spreadKeys,
} from './agents.js'
import { splitAddress } from './address.js'
import { closeIfEmpty, consume, instanceAt, instanceOf, preserve } from './instances.js'
import type { Instance, Resident } from './instances.js'
import { applyToInvocation } from './invocation-commands.js'
import { loadInstance, loadResident } from './saved.js'
import type { SavedRecord } from './saved.js'
import { isAtLeast } from './commands.js'
import type { Answer, CodePart, Command, Format, Turn } from './commands.js'
import { keepAnswer } from './call-answers.js'
import { accepted, committed, encodeAnswers, readCommand } from './codec.js'
import { ownPayloads, tryDecodeEntry } from './own-entries.js'
import { Pieces } from './pieces.js'
import { CodeStore } from './code-store.js'
import { codesOf, pinRunningTurns } from './deployments.js'
import type { AppliedEvent, Happened } from './events.js'
import { Post } from './post.js'
import { readAllRecords, readRecords } from './records.js'
import type { SnapshotRecord } from './records.js'
import { accessRulesKey, emergencyKey } from './types.js'
import type { Agent, NodeRecord, Waiting } from './types.js'
import { StateView } from './view.js'

type CommandOf<Kind extends Command['kind']> = Extract<Command, { readonly kind: Kind }>

/** The replicated state: agents with their mailboxes and states, nodes, and what operators decided. A message is consumed, the
 *  state written and the answers sent by one entry of the log, so each accepted message has its effect once, whatever node dies. */
export class AgentMachine implements StateMachine {
  readonly kind = 'caxton-agents'
  readonly residents = new Map<string, Resident>()
  readonly nodes = new Map<string, NodeRecord>()
  /** Nodes that an operator took out of the cluster: founders are known by the files of the others, too. */
  readonly removed = new Set<string>()
  /** Their replica ids. A name may be used again, an id is not. */
  retired: readonly number[] = []
  /** Decisions of operators by name, such as `breaker` or `upgrade`. */
  readonly settings = new Map<string, unknown>()
  readonly codes = new CodeStore()
  readonly post = new Post(this.residents, this.settings, (event) => this.#tell(event))
  /** Hears what a batch did, on this node, after it is applied. Not part of the state. */
  onApplied: (events: readonly AppliedEvent[]) => void = () => undefined
  /** Called in the middle of a batch, at an entry that asks every node for its digest. Not part of the state. */
  onDigest: (index: number) => void = () => undefined
  /** The newest format that this node has applied, which proves that its gate is open. Not part of the state. */
  seenFormat: Format
  readonly #pieces = new Pieces()
  #events: AppliedEvent[] = []
  #index = 0

  /** Refuses what this process did not propose: a foreign entry could stop every replica. */
  admit(payload: Uint8Array): void {
    if (!ownPayloads.has(payload))
      throw new Error('caxton writes its log itself: send messages to POST /v1/messages')
  }

  apply(batch: CommittedBatch): Buffer[] {
    const answers = batch.map((entry) => encodeAnswers(this.#applyEntry(entry)))
    const events = this.#events
    this.#events = []
    this.onApplied(events)
    return answers
  }

  agents(): Agent[] {
    return [...this.residents.values()].map(({ agent }) => agent)
  }

  /** The deployed agents whose names these plans of other apps have. */
  ofOtherApps(plans: readonly Pick<Agent, 'name' | 'app'>[]): Agent[] {
    return plans.flatMap(({ name, app }) => {
      const agent = this.residents.get(name)?.agent
      return agent === undefined || agent.app === app ? [] : [agent]
    })
  }

  /** Whether a turn would be refused for a full mailbox. */
  holdsBack(turn: Turn): boolean {
    return 'full' in this.#admit(turn)
  }

  /** The state as it is now, to be read while `apply` goes on. */
  view(): StateView {
    return new StateView({
      head: {
        nodes: [...this.nodes],
        removed: [...this.removed],
        settings: [...this.settings],
        post: this.post.save(),
        uploads: this.codes.saveUploads(),
        pieces: this.#pieces.save(),
        retired: this.retired,
      },
      residents: [...this.residents.values()],
      invocations: this.post.records?.saveChunks().map((invocations) => ({ invocations })) ?? [],
      sealed: this.post.known.saveSealed(),
      codes: this.codes.parts(),
    })
  }

  /** Blocks for as long as the state is large; a node uses `view().digest()`. */
  digest(): string {
    return this.view().digestNow()
  }

  async *snapshot(at?: SnapshotMoment): AsyncGenerator<Uint8Array, void> {
    const view = this.view()
    const close = (): void => view.close()
    at?.signal.addEventListener('abort', close)
    try {
      yield* view.chunks()
    } finally {
      at?.signal.removeEventListener('abort', close)
    }
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.#clear()
    for await (const record of readRecords(chunks)) this.#read(record)
    this.onApplied([{ kind: 'restored', index: 0 }])
  }

  #clear(): void {
    for (const part of [this.residents, this.nodes, this.removed, this.settings, this.codes]) {
      part.clear()
    }
  }

  #read({ type, bytes }: SnapshotRecord): void {
    if (type === 'code') this.codes.put(bytes)
    else this.#load(JSON.parse(bytes.toString()) as SavedRecord)
  }

  /** Takes the state of a backup in place of this one. Nodes stay who they are; agents get epochs above all earlier ones, so that
   *  nothing from before the restore can have an effect after it.
   *  @returns the number of agents; -1 when the state was not stored. */
  #restoreFrom({ sha256, id: order, at }: CommandOf<'restore'>): number {
    // A repetition would discard what was accepted since.
    if (order !== undefined && this.settings.get('restored') === order) return this.residents.size
    const { retired } = this
    const secret = this.post.records?.secret
    const saved = this.codes.get(sha256)
    if (saved === undefined) return -1
    const nodes = [...this.nodes]
    const removed = [...this.removed]
    const kept = [...this.settings].filter(
      ([key]) =>
        key.startsWith('backup:') || ['rolling', accessRulesKey, emergencyKey].includes(key),
    )
    const epochs = new Map(this.agents().map(({ name, epoch }) => [name, epoch]))
    this.#clear()
    for (const record of readAllRecords(saved)) this.#read(record)
    if (secret !== undefined) this.post.startRecords({ secret, at })
    // A plan that ran when the backup was taken must not run again.
    this.settings.delete('rolling')
    this.settings.delete(emergencyKey)
    if (order !== undefined) this.settings.set('restored', order)
    this.retired = retired
    this.nodes.clear()
    this.removed.clear()
    for (const id of removed) this.removed.add(id)
    for (const [id, node] of nodes) this.nodes.set(id, node)
    for (const [key, value] of kept) this.settings.set(key, value)
    for (const agent of this.residents.values()) {
      const { name, epoch } = agent.agent
      agent.agent.epoch = Math.max(epoch, epochs.get(name) ?? 0) + 1
      agent.agent.node = null
      delete agent.agent.keyPlacement
    }
    this.#tell({ kind: 'restored' })
    return this.residents.size
  }

  #load(record: SavedRecord): void {
    if (Array.isArray(record)) {
      this.post.known.loadSealed(record)
      return
    }
    if ('invocations' in record) {
      this.post.records?.loadChunk(record.invocations)
      return
    }
    if ('agent' in record) {
      this.residents.set(record.agent.name, loadResident(record))
      if (record.agent.retry !== undefined) this.#noteFormat(3)
      if (record.agent.cancelWithCaller !== undefined) this.#noteFormat(5)
      return
    }
    if ('of' in record) {
      loadInstance(this.residents.get(record.of), record)
      this.#noteFormat(2)
      return
    }
    for (const [id, node] of record.nodes) this.nodes.set(id, node)
    for (const id of record.removed) this.removed.add(id)
    for (const [key, value] of record.settings) this.settings.set(key, value)
    this.post.load(record.post)
    if (this.post.records !== undefined) this.#noteFormat(4)
    this.#pieces.load(record.pieces ?? [])
    this.retired = record.retired ?? []
    if (record.uploads !== undefined) this.codes.loadUploads(record.uploads)
  }

  #noteFormat(format: Format): void {
    if (format !== undefined && !isAtLeast(this.seenFormat, format)) this.seenFormat = format
  }

  #tell(event: Happened): void {
    // The event is new and nobody else has it; a copy would cost a tenth of a turn.
    const applied = event as Happened & { index: number }
    applied.index = this.#index
    this.#events.push(applied)
  }

  #applyEntry({ payload, index }: CommittedEntry): Answer[] {
    this.#index = index
    const entry = tryDecodeEntry(payload)
    // Earlier releases admitted foreign entries, and stopped at them.
    if (entry === null) return []
    return Array.isArray(entry) ? entry.map((one) => this.#execute(one)) : [this.#storeCode(entry)]
  }

  #execute(command: Command): Answer {
    if ('format' in command) this.#noteFormat(command.format)
    switch (command.kind) {
      case 'send':
        return this.#send(command)
      case 'piece':
        return this.#piece(command)
      case 'replay':
        return { kind: 'done', count: this.post.replay(command.messages, command) }
      case 'turn':
        return this.#turn(command)
      case 'record':
      case 'park':
      case 'signal':
      case 'cancel':
        return {
          kind: 'done',
          count: applyToInvocation(this, command, (event) => this.#tell(event)),
        }
      case 'fire':
        return { kind: 'done', count: this.#fire(command) }
      case 'digest':
        this.onDigest(this.#index)
        return { kind: 'done', count: this.#index }
      case 'restore':
        return { kind: 'done', count: this.#restoreFrom(command) }
      case 'revive':
        return { kind: 'done', count: this.post.revive(command) }
      case 'discard':
        return { kind: 'done', count: this.post.discard(command) }
      case 'start-records':
        return { kind: 'done', count: this.post.startRecords(command) }
      default:
        return { kind: 'done', count: this.#administer(command) }
    }
  }

  #administer(
    command: CommandOf<
      'deploy' | 'remove' | 'want' | 'place' | 'spread' | 'node' | 'fence' | 'set' | 'answer'
    >,
  ): number {
    if (command.kind !== 'answer') this.#tell(changeOf(command))
    switch (command.kind) {
      case 'deploy':
        return this.#deploy(command)
      case 'remove':
        return this.#remove(command)
      case 'want':
        return this.#want(command)
      case 'place':
        return this.#place(command)
      case 'spread':
        return command.placements.filter(([name, next]) => spreadKeys(this.#toChange(name), next))
          .length
      case 'answer':
        return this.#keepAnswer(command)
      case 'node':
        this.nodes.set(command.node.id, { ...command.node, fence: this.#fenceOf(command.node.id) })
        this.removed.delete(command.node.id)
        return 1
      case 'fence':
        return this.#fence(command)
      case 'set':
        return this.#set(command)
    }
  }

  #set({ key, value, revision }: CommandOf<'set'>): number {
    const present = this.settings.get(key) as { revision?: number } | undefined
    if (revision !== undefined && revision !== (present?.revision ?? 0)) return 0
    if (value === null) this.settings.delete(key)
    else this.settings.set(key, value)
    return 1
  }

  #send(command: CommandOf<'send'>): Answer {
    const refused = this.post.accept(command.messages, command)
    return refused.length === 1 && refused[0] === null ? accepted : { kind: 'sent', refused }
  }

  #piece(piece: CommandOf<'piece'>): Answer {
    const whole = this.#pieces.join(piece)
    return whole === null ? { kind: 'incomplete' } : this.#execute(readCommand(whole))
  }

  /** @returns where the message of a turn waits, or why the turn is refused. */
  #admit(
    turn: Turn,
  ):
    | Extract<Answer, { kind: 'turned' }>
    | { resident: Resident; instance: Instance; position: number } {
    const resident = this.residents.get(turn.agent)
    const instance = instanceOf(resident, turn.key)
    if (resident === undefined || instance === undefined)
      return { kind: 'turned', verdict: 'stale' }
    const admitted = admitTurn(instance, turn)
    if (typeof admitted === 'string') return { kind: 'turned', verdict: admitted }
    const { position } = admitted
    const full = this.post.fullMailbox(
      instance,
      (instance.mailbox[position] as Waiting).message,
      turn,
    )
    return full === null
      ? { resident, instance, position }
      : { kind: 'turned', verdict: 'queue-full', full }
  }

  #turn(turn: Turn): Answer {
    const admitted = this.#admit(turn)
    if ('verdict' in admitted) return admitted
    const { resident, instance, position } = admitted
    const waiting = instance.mailbox[position] as Waiting
    const { message, answers, journal } = waiting
    countTurn(resident, instance, turn)
    if (turn.format !== undefined && instance === resident)
      noteOutcome(resident, message.conversation_id, turn)
    instance.begun = undefined
    this.#tell({
      kind: 'turn',
      turn,
      message,
      before: turn.state.map(([key]) => [key, instance.state.get(key) ?? null]),
      answers,
      journal,
      outcome: outcomeOf(waiting, turn),
    })
    // A reply moves the clock of the turn that asked, so it carries the time at which this turn ended.
    const stamp = isAtLeast(turn.format, 3)
      ? { at: turn.at + Math.round(turn.tookMs), format: turn.format }
      : turn

    if (turn.error === undefined) {
      consume(instance, position)
      changeState(instance, turn.state)
      this.post.complete(instance, waiting, turn, stamp)
      closeIfEmpty(resident, instance)
    } else {
      const given = postpone(instance, position, turn)
      if (given?.cancelledAt !== undefined) {
        this.post.endCancelled(instance, given, stamp)
        closeIfEmpty(resident, instance)
      } else if (given !== null) {
        const expires = isOwnAnswer(turn) || undefined
        this.post.buryFailed(instance, { ...given, expires }, turn.error, stamp.at)
      }
    }
    return committed
  }

  #fire({ address, at }: CommandOf<'fire'>): number {
    const instance = instanceAt(this.residents, address)
    return instance === undefined ? 0 : this.post.fire(instance, at)
  }

  #storeCode(part: CodePart): Answer {
    return { kind: 'done', count: this.codes.add(part) }
  }

  /** @returns the number of agents; -1 when one of them belongs to another app. */
  #deploy({ agents, at, format, takeOver }: CommandOf<'deploy'>): number {
    if (format !== undefined && takeOver !== true && this.ofOtherApps(agents).length > 0) return -1
    for (const plan of agents) {
      const resident = this.#toChange(plan.name)
      if (resident !== undefined && isAtLeast(format, 3))
        pinRunningTurns(resident, { keepsHosts: isAtLeast(format, 4) })
      if (resident === undefined) this.residents.set(plan.name, newResident(plan, at))
      else redeploy(resident, plan, at)
    }
    this.codes.keepOnly(new Set(this.agents().flatMap(codesOf)))
    return agents.length
  }

  #remove({ agents, at, format }: CommandOf<'remove'>): number {
    let count = 0
    for (const address of agents) {
      const { name, key } =
        format === undefined ? { name: address, key: undefined } : splitAddress(address)
      const resident = this.residents.get(name)
      const instance = instanceOf(resident, key)
      if (resident === undefined || instance === undefined) continue
      if (key === undefined) this.residents.delete(name)
      else resident.instances.delete(key)
      for (const each of key === undefined
        ? [resident, ...resident.instances.values()]
        : [instance]) {
        preserve(resident, each)
        this.post.buryAll(each, { at, format })
      }
      count += 1
    }
    this.codes.keepOnly(new Set(this.agents().flatMap(codesOf)))
    return count
  }

  #want({ agents, wanted }: CommandOf<'want'>): number {
    const found = agents.flatMap((name) => this.#toChange(name) ?? [])
    for (const { agent } of found) {
      agent.wanted = wanted
      if (wanted === 'running') agent.brokenUntil = 0
    }
    return found.length
  }

  #place({ moves }: CommandOf<'place'>): number {
    let count = 0
    for (const { agent: name, epoch, to } of moves) {
      const agent = this.#toChange(name)?.agent
      if (agent?.epoch !== epoch) continue
      agent.node = to
      agent.epoch += 1
      count += 1
    }
    return count
  }

  /** Under any epoch: the call was made, and the next owner must not repeat it. */
  #keepAnswer(command: CommandOf<'answer'>): number {
    const instance = instanceAt(this.residents, command.agent)
    if (instance?.counters.sequence !== command.sequence - 1) return 0
    if (
      (instance.begun ?? command.message) !== command.message ||
      !keepAnswer(instance.mailbox, command)
    )
      return 0
    instance.begun = command.message
    return 1
  }

  #toChange(name: string): Resident | undefined {
    const resident = this.residents.get(name)
    if (resident !== undefined) preserve(resident)
    return resident
  }

  #fenceOf(id: string): NodeRecord['fence'] {
    return this.nodes.get(id)?.fence ?? 'none'
  }

  #fence({ node: id, fence, replicas = [] }: CommandOf<'fence'>): number {
    this.retired = [...new Set([...this.retired, ...replicas])]
    const node = this.nodes.get(id)
    if (node === undefined) return 0
    if (fence === 'gone') {
      this.nodes.delete(id)
      this.removed.add(id)
    } else {
      this.nodes.set(id, { ...node, fence })
    }
    return 1
  }
}

const changeOf = (command: Command): Happened =>
  command.kind === 'set'
    ? { kind: 'changed', what: 'set', key: command.key }
    : { kind: 'changed', what: command.kind }
