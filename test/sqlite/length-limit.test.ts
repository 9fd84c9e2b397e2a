import { DatabaseSync } from 'node:sqlite'

import { decodeReply } from '../../src/machine/codec/replies.js'
import { encodeCommand } from '../../src/machine/entries/entries.js'
import { defineDatabase } from '../../src/sqlite.js'
import { openDatabase, testOn } from './fixtures/lone-database.js'

const large = 'x'.repeat(20_000)

const app = defineDatabase({
  connect: (path) => new DatabaseSync(path, { limits: { length: 10_000 } }),
  migrations: [{ name: 'notes', sql: 'CREATE TABLE notes (text)' }],
  commands: {
    add(db, part: string, { emit, schedule }) {
      db.prepare('INSERT INTO notes VALUES (?)').run(part)
      if (part === 'event') emit(large)
      if (part === 'timer') schedule('add', large, { afterMs: 1000 })
      return part === 'result' ? large : 'added'
    },
  },
  queries: { count: (db) => db.prepare('SELECT count(*) FROM notes').pluck().get() as number },
})

testOn(['pages'])('a value beyond the length limit of connect rejects only its call', async (t) => {
  const { applyAll, queries } = openDatabase(t, app)
  const add = (part: string): unknown => {
    const [reply] = applyAll([encodeCommand({ name: 'add', input: part, key: part, fence: 0 })])
    return decodeReply(reply!, 'add')
  }

  for (const part of ['result', 'event', 'timer'])
    t.throws(() => add(part), { code: 'ERR_REJECTED', message: /too big/ }, part)

  t.is(add('small'), 'added')
  t.is(await queries.count(), 1)
})
