import { ClustorError } from '../../src/base/errors.js'

export function refusalOf(run: () => unknown): ClustorError {
  try {
    run()
  } catch (error) {
    if (error instanceof ClustorError) return error
    throw error
  }
  throw new Error('nothing was refused')
}
