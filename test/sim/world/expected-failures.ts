/** Faults of the engine that the simulator finds and that are not fixed yet. Fixing one removes its entry. */
import type { Failure } from './run-world.js'

export interface ExpectedFailure {
  readonly name: string
  /** Matches the events of the step that failed, one on each line. */
  readonly cause: RegExp
  readonly problem: RegExp
}

const damagedMetadata = /^(flip|remove|revert): .*\.json/m

export const expectedFailures: readonly ExpectedFailure[] = [
  {
    name: 'one damaged metadata file keeps a node from starting',
    cause: damagedMetadata,
    problem:
      /^does not heal: n\d+ exited with 1: .*\((ERR_FORMAT_NEWER|ERR_LOG_CORRUPT|ERR_IDENTITY_MISMATCH)\); why/,
  },
  {
    name: 'a wrong incarnation in peers.json cuts a replica off for good',
    cause: /^(flip|revert): peers\.json/m,
    problem: /^does not heal: .* does not follow its leader.*; why says no-leader/,
  },
  {
    name: 'a recent volume copy stops a replica for good, although its leader proves it stale',
    cause: /^volume-copy \(recent\)/m,
    problem: /^does not heal: .*ERR_INVARIANT/,
  },
  {
    name: 'writes that an undetectable volume copy has lost are not reported',
    cause: /^volume-copy \(peers down\)/m,
    problem: /^does not heal|acknowledged writes are missing|subscriber skipped|not linearizable/,
  },
]

export const expectationOf = ({ problem, stepEvents }: Failure): ExpectedFailure | undefined =>
  expectedFailures.find(
    (each) => each.problem.test(problem) && each.cause.test(stepEvents.join('\n')),
  )
