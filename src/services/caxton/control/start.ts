import type { CaxtonError } from '../base/errors.js'
import { failedStep, waitUntil } from './job.js'
import type { JobRow } from './job.js'

/** A node that is closing for a standby does not listen for a moment. */
const patienceMs = 5_000

/** Starts a node that is on standby. @param call posts to its `/v1/peer/start`, which a running node does not have. */
export async function startNode(node: string, call: () => Promise<unknown>): Promise<JobRow> {
  const step = 'start'
  let row = failedStep(node, step, 'does not answer: start its process')
  await waitUntil(async () => {
    try {
      await call()
      row = { node, step, result: 'started' }
    } catch (error) {
      const { code, status, message } = error as CaxtonError
      if (code === 'ERR_UNREACHABLE') return false
      row =
        status === 404 ? { node, step, result: 'runs already' } : failedStep(node, step, message)
    }
    return true
  }, patienceMs)
  return row
}
