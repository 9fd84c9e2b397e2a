import type { FastifyReply } from 'fastify'
import type { Host } from '../host/host.js'
import { callerKey } from '../messages/callers.js'
import type { Caller } from '../messages/callers.js'
import type { CallerQuestion, Notice } from '../sandbox/protocol.js'
import type { Message } from '../state/types.js'
import { streamRows } from './stream.js'

/** A line of the response. After a `reset`, the deltas begin again; the `reply` is the last line, and the only committed one. */
export type StreamRow =
  { readonly delta: string } | { readonly reset: true } | { readonly reply: Message }

/** Answers an `ask` with what the agent writes, and then its reply. A refusal before the first line keeps its HTTP status. */
export async function streamAnswer(
  { callers, id }: Host,
  response: FastifyReply,
  question: Message,
  ask: (question: Message) => Promise<Message>,
): Promise<FastifyReply> {
  const key = callerKey(question.message_id, question.receiver)
  const output = new StreamedOutput()
  callers.here.set(key, output)
  const reply = ask({ ...question, caller: id }).finally(() => {
    if (callers.here.get(key) === output) callers.here.delete(key)
  })
  await Promise.race([reply, output.changed()])
  return streamRows(response, output.rows(reply))
}

/** What a turn has written. A part comes once from the preview and once from the turn itself, and again from each rerun. */
export class StreamedOutput implements Caller {
  #text = ''
  /** How much of the text the client has; -1 if it has something else. */
  #sentCharacters = 0
  #onChange = (): void => undefined

  tell(notices: readonly Notice[]): Promise<void> {
    for (const notice of notices) {
      if (typeof notice === 'string' || !('offset' in notice)) continue
      const { offset, text } = notice
      if (offset > this.#text.length || this.#text.startsWith(text, offset)) continue
      if (
        offset < this.#sentCharacters &&
        !text.startsWith(this.#text.slice(offset, this.#sentCharacters))
      )
        this.#sentCharacters = -1
      this.#text = this.#text.slice(0, offset) + text
      this.#onChange()
    }
    return Promise.resolve()
  }

  ask({ op }: CallerQuestion): Promise<unknown> {
    return Promise.reject(new Error(`ctx.${op} needs a message from an MCP client`))
  }

  changed(): Promise<void> {
    return new Promise((resolve) => (this.#onChange = resolve))
  }

  /** A slow client gets larger deltas, so nothing queues up for it. */
  async *rows(reply: Promise<Message>): AsyncGenerator<StreamRow> {
    const progress = { isOver: false }
    const end = (): void => {
      progress.isOver = true
      this.#onChange()
    }
    reply.then(end, end)
    for (;;) {
      const sent = this.#sentCharacters
      this.#sentCharacters = sent === -1 ? 0 : this.#text.length
      if (sent === -1) yield { reset: true }
      else if (sent < this.#text.length) yield { delta: this.#text.slice(sent) }
      else if (progress.isOver) break
      else await this.changed()
    }
    yield { reply: await reply }
  }
}
