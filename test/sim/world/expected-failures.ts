/** Faults of the engine that the simulator finds and that are not fixed yet. Fixing one removes its entry. */
import type { Failure } from './run-world.js'

export interface ExpectedFailure {
  readonly name: string
  /** One that shows it. A change of timing in the engine can move it to another seed. */
  readonly seed: number
  /** Matches the events of the step that failed, one on each line. */
  readonly cause?: RegExp
  /** Matches any event of the seed, for a fault that shows later. A group `partition` limits it to problems of that partition. */
  readonly after?: RegExp
  readonly problem: RegExp
}

export const expectedFailures: readonly ExpectedFailure[] = [
  {
    name: 'a log that was created while the clock was ahead cannot be replaced until that time',
    seed: 15,
    after: /^clock jump/gm,
    problem: /^does not heal: .*; why says partition-repairing/,
  },
  {
    name: 'after a rollback the other nodes go on in the abandoned history until they hear of it',
    seed: 682,
    after:
      /(^(one-way cut|isolation).*\n|(?=.*\n(slow start|.* at a file operation)))^rollback\S* \[(?<partition>\w+)\]/gm,
    problem: /acknowledged writes are missing|not linearizable|subscriber skipped/,
  },
  {
    name: 'writes that an undetectable volume copy has lost are not reported',
    seed: 17,
    cause: /^volume-copy \(peers down\)/m,
    problem: /^does not heal|acknowledged writes are missing|subscriber skipped|not linearizable/,
  },
]

export const expectationOf = (failure: Failure): ExpectedFailure | undefined =>
  expectedFailures.find((expected) => explains(expected, failure))

function explains({ cause, after, problem }: ExpectedFailure, failure: Failure): boolean {
  if (!problem.test(failure.problem) || cause?.test(failure.stepEvents.join('\n')) === false)
    return false
  if (after === undefined) return true
  return [...failure.events.join('\n').matchAll(after)].some(({ groups }) => {
    const partition = groups?.['partition']
    return partition === undefined || failure.problem.startsWith(`partition ${partition}:`)
  })
}
