// The application. Nothing in it knows about clustor.
import { text } from 'node:stream/consumers'
import { betterAuth } from 'better-auth'
import { drizzleAdapter } from 'better-auth/adapters/drizzle'
import { fromNodeHeaders, toNodeHandler } from 'better-auth/node'
import { eq } from 'drizzle-orm'
import * as schema from './schema.js'

const { note } = schema
const notesMax = 3

/** @returns a request listener for `node:http`. */
export function createApp(db, { baseURL, secret }) {
  const auth = betterAuth({
    database: drizzleAdapter(db, { provider: 'sqlite', schema, transaction: true }),
    emailAndPassword: { enabled: true },
    baseURL,
    secret,
  })
  const answerAuth = toNodeHandler(auth)

  // The transaction is serializable, so concurrent requests to any processes cannot exceed the quota.
  const addNote = (userId, content) =>
    db.transaction(async (tx) => {
      if ((await tx.$count(note, eq(note.userId, userId))) >= notesMax)
        return [409, { error: `a user has at most ${notesMax} notes` }]
      const [added] = await tx.insert(note).values({ userId, text: content }).returning()
      return [201, added]
    })

  async function answer(request) {
    if (request.url !== '/notes') return [404, { error: 'use /notes or /api/auth/' }]
    const session = await auth.api.getSession({ headers: fromNodeHeaders(request.headers) })
    if (session === null) return [401, { error: 'sign in first' }]
    if (request.method === 'POST') return addNote(session.user.id, await text(request))
    return [200, await db.select().from(note).where(eq(note.userId, session.user.id))]
  }

  return async (request, response) => {
    if (request.url.startsWith('/api/auth/')) return answerAuth(request, response)
    const [status, body] = await answer(request).catch((error) => [503, { error: error.message }])
    response.writeHead(status, { 'content-type': 'application/json' })
    response.end(`${JSON.stringify(body)}\n`)
  }
}
