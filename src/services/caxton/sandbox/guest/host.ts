import type { HostRequest } from './bridge.js'

const { parse, stringify } = JSON
let send: (request: string) => string

export function connect(given: typeof send): void {
  send = given
}

export function host(request: HostRequest): unknown {
  return parse(send(stringify(request)))
}
