import type { CommittedBatch } from 'clustor'
import { defaultLimits } from '../../agents/deploy.js'
import { decodeAnswers, encodeEntry, writeCommand } from '../../state/codec.js'
import type { Answer, Command, Turn } from '../../state/commands.js'
import { AgentMachine } from '../../state/machine.js'
import type { AgentPlan, Message } from '../../state/types.js'

/** A machine that is told commands one by one. */
export class Replica {
  readonly machine = new AgentMachine()
  #index = 0

  apply(command: Command): Answer {
    return this.applyBytes(encodeEntry([writeCommand(command)]))
  }

  applyBytes(payload: Uint8Array): Answer {
    this.#index += 1
    const batch = [{ index: this.#index, term: 1, payload }] as unknown as CommittedBatch
    return decodeAnswers(this.machine.apply(batch)[0] ?? Buffer.alloc(0))[0] as Answer
  }
}

export const plan = (name: string): AgentPlan & { id: string } => ({
  id: `${name}-id`,
  name,
  app: 'test',
  kind: 'javascript',
  code: 'none',
  priority: 5,
  limits: { ...defaultLimits, mailbox: 3 },
  hosts: [],
  env: {},
  tools: [],
  description: '',
  capabilities: name === 'b' ? ['counting'] : [],
})

export const message = (id: string, rest: Partial<Message> = {}): Message => ({
  message_id: id,
  performative: 'request',
  sender: 'client',
  receiver: 'a',
  content: 1,
  conversation_id: 'talk',
  ...rest,
})

export const turn = (sequence: number, handled: string, rest: Partial<Turn> = {}): Turn => ({
  kind: 'turn',
  at: 1_000,
  agent: 'a',
  epoch: 2,
  sequence,
  message: handled,
  node: 'n1',
  tookMs: 1,
  state: [],
  sends: [],
  ...rest,
})

export function deployed(): Replica {
  const replica = new Replica()
  replica.apply({ kind: 'deploy', at: 0, agents: [plan('a'), plan('b')] })
  replica.apply({ kind: 'place', at: 0, moves: [{ agent: 'a', epoch: 1, to: 'n1' }] })
  return replica
}

export const send = (replica: Replica, ...messages: Message[]): Answer =>
  replica.apply({ kind: 'send', at: 0, messages })

export const waitingOf = ({ machine }: Replica, agent: string): string[] =>
  machine.residents.get(agent)?.mailbox.map((waiting) => waiting.message.message_id) ?? []
