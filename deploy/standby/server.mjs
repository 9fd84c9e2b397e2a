// A guestbook that knows nothing of clustor. It migrates at its start and caches its page, so it must run only once.
import { createServer } from 'node:http'
import { DatabaseSync } from 'node:sqlite'
import { text } from 'node:stream/consumers'

const entryBytesMax = 1_000

const db = new DatabaseSync('guestbook.db')
if (db.prepare('PRAGMA user_version').get()?.['user_version'] === 0) {
  db.exec(`BEGIN;
    CREATE TABLE entries (id INTEGER PRIMARY KEY, text TEXT NOT NULL);
    PRAGMA user_version = 1;
    COMMIT`)
}
const insert = db.prepare('INSERT INTO entries (text) VALUES (?)')
const select = db.prepare('SELECT id, text FROM entries ORDER BY id')
/** @type {string | null} */
let page = null

/**
 * @param {import('node:http').IncomingMessage} request
 * @returns {Promise<[status: number, json: string]>}
 */
async function answer(request) {
  if (request.method !== 'POST') return [200, (page ??= JSON.stringify(select.all()))]
  if (!(Number(request.headers['content-length']) <= entryBytesMax))
    return [413, JSON.stringify({ error: `an entry has at most ${entryBytesMax} bytes` })]
  const entry = await text(request)
  // A commit that fails may still be stored.
  page = null
  return [201, JSON.stringify({ id: Number(insert.run(entry).lastInsertRowid) })]
}

const server = createServer((request, response) => {
  void answer(request)
    .catch((error) => /** @type {const} */ ([503, JSON.stringify({ error: String(error) })]))
    .then(([status, json]) => {
      response.writeHead(status, { 'content-type': 'application/json' }).end(json)
    })
})
server.listen(Number(process.env['PORT'] ?? 3000))
process.once('SIGTERM', () => server.close(() => process.exit()))
