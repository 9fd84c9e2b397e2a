import { drop, hold } from '../os/lent-bytes.js'
import type { CallOptions } from '../transport/wire/call-options.js'
import { writePropose } from '../transport/wire/client-codec.js'
import type { ClientContext } from './context.js'
import type { Proposed } from './proposal.js'
import type { RepeatableRequest, RequestQueue } from './request-queue.js'
import { WriteAdmission } from './write-admission.js'

/** The proposals of one client to one partition that belong to no session: each is sent once, and overload is told at once. */
export class SingleProposals {
  readonly #partition: string
  readonly #requests: Pick<RequestQueue, 'send'>
  readonly #context: Pick<ClientContext, 'options' | 'timers'>
  readonly #admission: WriteAdmission
  readonly #backlog = { entries: 0, bytes: 0 }

  constructor(
    partition: string,
    requests: Pick<RequestQueue, 'send'>,
    context: Pick<ClientContext, 'options' | 'timers'>,
  ) {
    this.#partition = partition
    this.#requests = requests
    this.#context = context
    this.#admission = new WriteAdmission(context, () => this.#backlog)
  }

  propose(payload: Uint8Array, options: CallOptions): Promise<Proposed> {
    const nowMs = this.#context.timers.now()
    const { inflightRequestsMax, inflightRequestBytesMax } = this.#context.options
    const { entries, bytes } = this.#backlog
    const fits = entries < inflightRequestsMax && bytes < inflightRequestBytesMax
    if (fits && this.#admission.admits(nowMs)) return this.#send(payload, options, nowMs)
    return this.#admission.refusal(nowMs)
  }

  async #send(payload: Uint8Array, options: CallOptions, calledMs: number): Promise<Proposed> {
    const request: RepeatableRequest = {
      partition: this.#partition,
      isOnce: true,
      write: (writer, tag) => writePropose(writer, tag, null, payload),
    }
    hold(payload)
    this.#backlog.entries += 1
    this.#backlog.bytes += payload.length
    try {
      const answered = await this.#requests.send(request, options)
      this.#admission.answered(payload.length, calledMs)
      return { index: answered.index, result: answered.payload }
    } finally {
      drop(payload)
      this.#backlog.entries -= 1
      this.#backlog.bytes -= payload.length
    }
  }
}
