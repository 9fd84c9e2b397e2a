import type { InvocationRun } from '../invocations/run.js'
import type { DurableTurn } from '../invocations/step-runner.js'
import type { AgentLogs } from '../observe/agent-logs.js'
import type { Measures } from '../observe/measures.js'
import type { WorkerPool } from '../sandbox/pool.js'
import type { Answer, Command, Format } from '../state/commands.js'
import type { AgentMachine } from '../state/machine.js'
import type { Calls } from './calls.js'

/** What a loop needs of its node. */
export interface LoopPorts {
  readonly node: string
  readonly pool: WorkerPool
  readonly measures: Measures
  readonly logs: AgentLogs
  readonly calls: Calls
  readonly startRun: (turn: DurableTurn) => InvocationRun
  readonly machine: AgentMachine
  /** Whether this node may act for agents at all: it holds its lease, and no brake is on. */
  readonly mayAct: () => boolean
  /** Whether a majority knows the agent under this epoch still: what is applied here may be old. */
  readonly confirm: (agent: string, epoch: number) => Promise<boolean>
  readonly propose: (command: Command) => Promise<Answer>
  /** The newest format that all nodes can apply. */
  readonly format: () => Format
}

/** Who gives a loop its time. */
export interface Scheduler {
  wakeAt(time: number): void
  /** Whether others wait for the loop's place. */
  isCrowded(): boolean
  /** It has nothing under way. @param hasMore it has given way to others. */
  rested(hasMore: boolean): void
}
