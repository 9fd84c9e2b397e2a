import { createHash } from 'node:crypto'
import type { CommittedBatch, CommittedEntry, StateMachine } from 'clustor'
import { admitTurn, changeState, newResident, noteFailure, redeploy } from './agents.js'
import type { Resident } from './agents.js'
import type { Answer, CodePart, Command, Turn } from './commands.js'
import { decodeCommand, encodeAnswers } from './commands.js'
import { CodeStore } from './code-store.js'
import type { Uploads } from './code-store.js'
import type { AppliedEvent, Happened } from './events.js'
import { Post } from './post.js'
import { readAllRecords, readRecords, writeRecord } from './records.js'
import type { SnapshotRecord } from './records.js'
import type { Agent, NodeRecord } from './types.js'

type CommandOf<Kind extends Command['kind']> = Extract<Command, { readonly kind: Kind }>

/** The replicated state: agents with their mailboxes and states, nodes, and what operators decided. A message is consumed, the
 *  state written and the answers sent by one entry of the log, so each accepted message has its effect once, whatever node dies. */
export class AgentMachine implements StateMachine {
  readonly kind = 'caxton-agents'
  readonly residents = new Map<string, Resident>()
  readonly nodes = new Map<string, NodeRecord>()
  /** Nodes that an operator took out of the cluster: founders are known by the files of the others, too. */
  readonly removed = new Set<string>()
  /** Decisions of operators by name, such as `breaker` or `upgrade`. */
  readonly settings = new Map<string, unknown>()
  readonly codes = new CodeStore()
  readonly post = new Post(this.residents, this.settings, (event) => this.#tell(event))
  /** Hears what a batch did, on this node, after it is applied. Not part of the state. */
  onApplied: (events: readonly AppliedEvent[]) => void = () => undefined
  #events: AppliedEvent[] = []
  #index = 0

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

  /** What two nodes compare: equal on all of them after the same entry. */
  digest(): string {
    const hash = createHash('sha256')
    for (const record of this.#records()) hash.update(record)
    for (const { sha256 } of this.codes.parts()) hash.update(sha256)
    return hash.digest('hex')
  }

  /** All records are written before the first chunk is taken; code never changes and is read as the stream goes on. */
  async *snapshot(): AsyncGenerator<Uint8Array> {
    const records = this.#records().map((record) => writeRecord('json', Buffer.from(record)))
    const parts = this.codes.parts()
    yield await Promise.resolve(Buffer.concat(records))
    for (const { bytes } of parts) yield writeRecord('code', bytes)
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
  #restoreFrom(sha256: string): number {
    const saved = this.codes.get(sha256)
    if (saved === undefined) return -1
    const nodes = [...this.nodes]
    const removed = [...this.removed]
    const kept = [...this.settings].filter(
      ([key]) => key.startsWith('backup:') || key === 'rolling',
    )
    const epochs = new Map(this.agents().map(({ name, epoch }) => [name, epoch]))
    this.#clear()
    for (const record of readAllRecords(saved)) this.#read(record)
    // A plan that ran when the backup was taken must not run again.
    this.settings.delete('rolling')
    this.nodes.clear()
    this.removed.clear()
    for (const id of removed) this.removed.add(id)
    for (const [id, node] of nodes) this.nodes.set(id, node)
    for (const [key, value] of kept) this.settings.set(key, value)
    for (const agent of this.residents.values()) {
      const { name, epoch } = agent.agent
      agent.agent.epoch = Math.max(epoch, epochs.get(name) ?? 0) + 1
      agent.agent.node = null
    }
    this.#tell({ kind: 'restored' })
    return this.residents.size
  }

  #records(): string[] {
    const saved: SavedRecord[] = [
      {
        nodes: [...this.nodes],
        removed: [...this.removed],
        settings: [...this.settings],
        post: this.post.save(),
        uploads: this.codes.saveUploads(),
      },
      ...[...this.residents.values()].map(savedResident),
    ]
    return saved.map((record) => JSON.stringify(record))
  }

  #load(record: SavedRecord): void {
    if ('agent' in record) {
      const { state, answers, ...rest } = record
      const resident = { ...rest, state: new Map(state), answers: new Map(answers) }
      this.residents.set(resident.agent.name, resident)
      return
    }
    for (const [id, node] of record.nodes) this.nodes.set(id, node)
    for (const id of record.removed) this.removed.add(id)
    for (const [key, value] of record.settings) this.settings.set(key, value)
    this.post.load(record.post)
    if (record.uploads !== undefined) this.codes.loadUploads(record.uploads)
  }

  #tell(event: Happened): void {
    // The event is new and nobody else has it; a copy would cost a tenth of a turn.
    const applied = event as Happened & { index: number }
    applied.index = this.#index
    this.#events.push(applied)
  }

  #applyEntry({ payload, index }: CommittedEntry): Answer[] {
    this.#index = index
    const command = decodeCommand(payload)
    if (Array.isArray(command)) return command.map((one) => this.#execute(one))
    return ['kind' in command ? this.#execute(command) : this.#storeCode(command)]
  }

  #execute(command: Command): Answer {
    switch (command.kind) {
      case 'send':
        return { kind: 'sent', refused: this.post.accept(command.messages, command.at) }
      case 'replay':
        return { kind: 'done', count: this.post.replay(command.messages, command.at) }
      case 'turn':
        return this.#turn(command)
      case 'digest':
        this.#tell({ kind: 'digest', digest: this.digest() })
        return { kind: 'done', count: this.#index }
      case 'restore':
        return { kind: 'done', count: this.#restoreFrom(command.sha256) }
      case 'revive':
        return { kind: 'done', count: this.post.revive(command) }
      default:
        return { kind: 'done', count: this.#administer(command) }
    }
  }

  #administer(
    command: CommandOf<
      'deploy' | 'remove' | 'want' | 'place' | 'node' | 'fence' | 'set' | 'answer'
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

  #turn(turn: Turn): Answer {
    const resident = this.residents.get(turn.agent)
    if (resident === undefined) return { kind: 'turned', verdict: 'stale' }
    const admitted = admitTurn(resident, turn)
    if (typeof admitted === 'string') return { kind: 'turned', verdict: admitted }
    const full = turn.error === undefined ? this.post.fullMailbox(turn.sends) : null
    if (full !== null) return { kind: 'turned', verdict: 'queue-full', full }

    const { agent, mailbox } = resident
    const message = mailbox[admitted.position]?.message
    if (message === undefined) return { kind: 'turned', verdict: 'stale' }
    agent.sequence = turn.sequence
    if (turn.run !== undefined) agent.run = turn.run
    agent.turns += 1
    this.#tell({
      kind: 'turn',
      turn,
      message,
      before: turn.state.map(([key]) => [key, resident.state.get(key) ?? null]),
      answers: [...resident.answers],
    })
    if (resident.answers.size > 0) resident.answers.clear()
    if (turn.error === undefined) {
      mailbox.splice(admitted.position, 1)
      changeState(resident, turn.state)
      for (const sent of turn.sends) this.post.deliver(sent, turn.at)
    } else {
      const given = noteFailure(resident, admitted.position, turn)
      if (given !== null) this.post.bury(given, turn.error, turn.at)
    }
    return { kind: 'turned', verdict: 'committed' }
  }

  #storeCode(part: CodePart): Answer {
    return { kind: 'done', count: this.codes.add(part) }
  }

  #deploy({ agents, at }: CommandOf<'deploy'>): number {
    for (const plan of agents) {
      const resident = this.residents.get(plan.name)
      if (resident === undefined) this.residents.set(plan.name, newResident(plan, at))
      else redeploy(resident, plan, at)
    }
    this.codes.keepOnly(new Set(this.agents().map(({ code }) => code)))
    return agents.length
  }

  #remove({ agents, at }: CommandOf<'remove'>): number {
    let count = 0
    for (const name of agents) {
      const resident = this.residents.get(name)
      if (resident === undefined) continue
      this.residents.delete(name)
      for (const { message } of resident.mailbox) this.post.bury(message, 'agent-removed', at)
      count += 1
    }
    this.codes.keepOnly(new Set(this.agents().map(({ code }) => code)))
    return count
  }

  #want({ agents, wanted }: CommandOf<'want'>): number {
    const found = agents.flatMap((name) => this.residents.get(name) ?? [])
    for (const { agent } of found) {
      agent.wanted = wanted
      if (wanted === 'running') agent.brokenUntil = 0
    }
    return found.length
  }

  #place({ moves }: CommandOf<'place'>): number {
    let count = 0
    for (const { agent: name, epoch, to } of moves) {
      const agent = this.residents.get(name)?.agent
      if (agent?.epoch !== epoch) continue
      agent.node = to
      agent.epoch += 1
      count += 1
    }
    return count
  }

  #keepAnswer({ agent: name, epoch, key, value }: CommandOf<'answer'>): number {
    const resident = this.residents.get(name)
    if (resident?.agent.epoch !== epoch) return 0
    resident.answers.set(key, value)
    return 1
  }

  #fenceOf(id: string): NodeRecord['fence'] {
    return this.nodes.get(id)?.fence ?? 'none'
  }

  #fence({ node: id, fence }: CommandOf<'fence'>): number {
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

/** The keys in one order, whoever made the object: digests are compared. */
function savedResident({
  agent,
  mailbox,
  stateCharacters,
  state,
  answers,
}: Resident): SavedResident {
  return { agent, mailbox, stateCharacters, state: [...state], answers: [...answers] }
}

type SavedResident = Omit<Resident, 'state' | 'answers'> & {
  readonly state: [string, string][]
  readonly answers: [string, string][]
}

type SavedRecord =
  | SavedResident
  | {
      readonly nodes: [string, NodeRecord][]
      readonly removed: string[]
      readonly settings: [string, unknown][]
      readonly post: ReturnType<Post['save']>
      readonly uploads?: Uploads
    }
