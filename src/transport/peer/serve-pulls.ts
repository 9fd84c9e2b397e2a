/** Answers a node that has come to pull, for as long as its connection lasts: docs/reference/peer-protocol.md, "Snapshot transfer". */
import { asClustorError, decodeControl, encodeError } from '../wire/control-codec.js'
import type { ControlMap } from '../wire/control-codec.js'
import { frameTypes } from '../wire/frame-types.js'
import type { FramedSocket } from '../wire/framed-socket.js'
import { assertCluster, purposeOf, readHello } from '../wire/handshake.js'
import { readRequest, startAnswer } from './peer-call.js'
import { headBytes, onlyPull, readHead, writeFrame } from './pull-frames.js'
import type { PieceSource, PullHandler } from './pull-frames.js'

interface PullService {
  readonly cluster: string
  readonly node: string
  readonly handler: PullHandler
}

/** @param hello of the purpose `pulls`, or of `pull` with the only request. */
export function servePulls(socket: FramedSocket, hello: Buffer, service: PullService): void {
  const { cluster, node, handler } = service
  const pulls = new ServedPulls(socket, handler)
  const welcome = (): void => {
    pulls.takeConnection()
    startAnswer(socket, hello, { cluster, node })
  }
  if (purposeOf(hello) === 'pull') {
    const request = readRequest(hello, 'pull', cluster)
    pulls.open(onlyPull, request, welcome)
    return
  }
  assertCluster(cluster, readHello(hello, 'pulls').cluster)
  welcome()
}

class ServedPulls {
  readonly #socket: FramedSocket
  readonly #handler: PullHandler
  /** Null while the handler looks for the data. */
  readonly #sources = new Map<number, PieceSource | null>()

  constructor(socket: FramedSocket, handler: PullHandler) {
    this.#socket = socket
    this.#handler = handler
  }

  takeConnection(): void {
    this.#socket.open({
      onBody: (body) => this.#onBody(body),
      onClose: () => {
        for (const pull of [...this.#sources.keys()]) this.#end(pull)
      },
    })
  }

  open(pull: number, request: ControlMap, confirm: () => void): void {
    const isAwaited = (): boolean => this.#sources.get(pull) === null && !this.#socket.closed
    const find = async (): Promise<void> => {
      // A busy node reads a request together with its end.
      await Promise.resolve()
      if (!isAwaited()) return
      const source = await this.#handler(request)
      if (!isAwaited()) {
        source.close()
        return
      }
      this.#sources.set(pull, source)
      confirm()
    }
    this.#end(pull)
    this.#sources.set(pull, null)
    find().catch((error: unknown) => this.#fail(pull, error))
  }

  #onBody(body: Buffer): void {
    const { type, pull, position } = readHead(body)
    if (type === frameTypes.pullOpen) {
      const confirm = (): void => writeFrame(this.#socket.writer, { type, pull })
      this.open(pull, decodeControl(body, headBytes), confirm)
    } else if (type === frameTypes.pullEnd) this.#end(pull)
    else this.#send(pull, position).catch((error: unknown) => this.#fail(pull, error))
  }

  async #send(pull: number, position: number): Promise<void> {
    const bytes = await this.#sources.get(pull)?.piece(position)
    if (bytes !== undefined && this.#sources.has(pull))
      writeFrame(this.#socket.writer, { type: frameTypes.piece, pull, position }, bytes)
  }

  #fail(pull: number, error: unknown): void {
    if (!this.#sources.has(pull)) return
    this.#end(pull)
    if (pull === onlyPull) this.#socket.refuse(asClustorError(error))
    else writeFrame(this.#socket.writer, { type: frameTypes.pullEnd, pull }, encodeError(error))
  }

  #end(pull: number): void {
    this.#sources.get(pull)?.close()
    this.#sources.delete(pull)
  }
}
