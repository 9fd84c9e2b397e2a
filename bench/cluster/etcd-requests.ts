import { once } from 'node:events'
import type { ClientHttp2Session, IncomingHttpHeaders } from 'node:http2'
import { connect } from 'node:http2'

/** A prepared gRPC call of etcd's KV service. */
export interface EtcdRequest {
  readonly method: 'Put' | 'Range'
  readonly path: string
  readonly body: Buffer
}

const keyField = protobufBytes(1, Buffer.from('k00000001'))

/** `PutRequest{key: 1, value: 2}`. */
export const putRequest = (payloadBytes: number): EtcdRequest =>
  grpcRequest('Put', Buffer.concat([keyField, protobufBytes(2, Buffer.alloc(payloadBytes, 'x'))]))

/** `RangeRequest{key: 1}`. It is linearizable, because `serializable` is unset. */
export const getRequest = (): EtcdRequest => grpcRequest('Range', keyField)

/** A gRPC connection, for the loads that h2load cannot generate. */
export class EtcdConnection implements Disposable {
  readonly #session: ClientHttp2Session

  private constructor(session: ClientHttp2Session) {
    this.#session = session
  }

  static async open(url: string, signal: AbortSignal): Promise<EtcdConnection> {
    const session = connect(url)
    // A broken connection fails each of its calls, which is where it is counted.
    session.on('error', () => undefined)
    await once(session, 'connect', { signal })
    return new EtcdConnection(session)
  }

  /** Resolves when etcd has answered with the status OK. */
  call({ path, body }: EtcdRequest): Promise<void> {
    return new Promise((resolve, reject) => {
      const stream = this.#session.request({
        ':method': 'POST',
        ':path': path,
        'content-type': 'application/grpc',
        te: 'trailers',
      })
      let isOk = false
      stream.on('trailers', (trailers: IncomingHttpHeaders) => {
        isOk = trailers['grpc-status'] === '0'
      })
      stream.on('error', reject).on('close', () => {
        if (isOk) resolve()
        else reject(new Error(`etcd rejected ${path}`))
      })
      stream.resume().end(body)
    })
  }

  [Symbol.dispose](): void {
    this.#session.destroy()
  }
}

function grpcRequest(method: EtcdRequest['method'], message: Buffer): EtcdRequest {
  const header = Buffer.alloc(5)
  header.writeUInt32BE(message.length, 1)
  return { method, path: `/etcdserverpb.KV/${method}`, body: Buffer.concat([header, message]) }
}

function protobufBytes(field: number, value: Buffer): Buffer {
  const length: number[] = []
  let rest = value.length
  for (; rest > 127; rest = Math.floor(rest / 128)) length.push((rest % 128) + 128)
  return Buffer.concat([Buffer.from([(field << 3) | 2, ...length, rest]), value])
}
