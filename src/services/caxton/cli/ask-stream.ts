import type { StreamRow } from '../api/streamed-ask.js'
import type { Message } from '../state/types.js'
import { ApiError } from './api-client.js'
import type { ApiClient } from './api-client.js'

type Row = StreamRow | { readonly code: string; readonly error: string; readonly help?: string }

/** As long as the API waits for a streamed answer. */
const timeoutMs = 600_000

/** Asks with `stream`, and shows the text as it comes. @returns the reply, and the text since the last reset. */
export async function askStreamed(
  api: ApiClient,
  question: object,
  show: (text: string) => unknown,
): Promise<{ answer: Message; shown: string }> {
  let shown = ''
  try {
    for await (const line of api.lines('/v1/ask', { ...question, stream: true })) {
      const row = JSON.parse(line) as Row
      if ('reply' in row) return { answer: row.reply, shown }
      if ('error' in row) throw new ApiError(row.code, 0, row.error, row.help)
      if ('reset' in row) console.error('\nnote: the turn runs again; disregard the text above')
      else show(row.delta)
      shown = 'reset' in row ? '' : shown + row.delta
    }
  } catch (error) {
    if (error instanceof ApiError) throw error
  }
  // The node died in the middle of the stream. Any other one has the reply under the same message id.
  const answer = await api.post<Message>('/v1/ask', { ...question, timeout_ms: timeoutMs })
  return { answer, shown }
}
