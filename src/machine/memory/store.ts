import type { Store, WriteScope } from '../storage.js'
import { Transaction } from './transaction.js'

/** A state of plain data. Commands and queries see it through the views of a transaction. */
export class MemoryStore implements Store {
  state: unknown = null

  read<Value>(query: (state: unknown) => Value): Value {
    const transaction = new Transaction('read')
    try {
      return query(transaction.viewOf(this.state, null, 'state'))
    } finally {
      transaction.end()
    }
  }

  write<Value>(command: (state: unknown) => Value, { fingerprint }: WriteScope): Value {
    const transaction = new Transaction('write')
    try {
      const value = command(transaction.viewOf(this.state, null, 'state'))
      transaction.commit(fingerprint)
      return value
    } catch (error) {
      transaction.rollback()
      throw error
    } finally {
      transaction.end()
    }
  }
}
