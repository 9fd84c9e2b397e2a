import { Fingerprint } from '../codec/fingerprint.js'
import type { Store, WriteScope } from '../storage/storage.js'
import { Transaction } from './transaction.js'
import { Views } from './views.js'

/** A state of plain data. Commands and queries see it through views. */
export class MemoryStore implements Store {
  state: unknown = null
  /** The estimated size of all that commands have ever stored. */
  storedBytes = 0
  readonly views = new Views()

  read<Value>(query: (state: unknown) => Value): Value {
    return this.#run(new Transaction(this.views, this.state, 'read'), query)
  }

  write<Value>(
    command: (state: unknown) => Value,
    { fingerprint = new Fingerprint(), rules }: WriteScope,
  ): Value {
    const mode = rules.usesRealCollections ? 'write' : 'legacy-write'
    const transaction = new Transaction(this.views, this.state, mode)
    try {
      return this.#run(transaction, (view) => {
        const value = command(view)
        transaction.commit(fingerprint)
        this.storedBytes += transaction.storedBytes
        return value
      })
    } catch (error) {
      transaction.rollback()
      throw error
    }
  }

  /** Runs a command and takes it back. @returns by how many bytes it would grow the state. @throws what it throws. */
  growthOf(command: (state: unknown) => unknown): number {
    const transaction = new Transaction(this.views, this.state, 'write')
    try {
      return this.#run(transaction, (view) => {
        command(view)
        return transaction.growthBytes()
      })
    } finally {
      transaction.rollback()
    }
  }

  #run<Value>(transaction: Transaction, code: (state: unknown) => Value): Value {
    const { access } = this.views
    const outer = access.current
    access.current = transaction
    try {
      return code(transaction.viewOf(this.state))
    } finally {
      access.current = outer
    }
  }
}
