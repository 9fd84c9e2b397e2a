import { readFileSync } from 'node:fs'
import test from 'ava'
import type { DerivedEvent } from '../engine/outbox.js'
import { Backtest } from '../explain/backtest.js'
import { compileBundle } from '../language/bundle.js'
import { packageFolder } from './support/run.js'

interface Sent {
  readonly type: string
  readonly data: object
}

const repeat = (count: number, make: (number: number) => Sent): Sent[] =>
  Array.from({ length: count }, (_, number) => make(number))

/** A second apart from each other, and what they must make: each rule of the bundle, and nothing without its cause. */
const cases: readonly {
  readonly bundle: string
  readonly quiet: readonly Sent[]
  readonly loud: Readonly<Record<string, readonly Sent[]>>
}[] = [
  {
    bundle: 'gaming_cheat_detection',
    quiet: repeat(60, (number) => shot('ada', { headshot: number % 5 === 0, speed: 5 })),
    loud: {
      potential_aimbot_user: repeat(25, () => shot('bot', { headshot: true, speed: 5 })),
      speed_hack_candidate: repeat(12, (number) =>
        shot('hare', { headshot: false, speed: number < 11 ? 5 : 60 }),
      ),
    },
  },
  {
    bundle: 'supply_chain_workflow',
    quiet: repeat(30, () => scan('w1', { delay: 5, status: 'ok' })),
    loud: {
      fulfillment_sla_slip: repeat(6, () => scan('w2', { delay: 90, status: 'ok' })),
      carrier_disruption: repeat(6, () => scan('w3', { delay: 1, status: 'exception' })),
    },
  },
  {
    bundle: 'iot_workflow',
    quiet: repeat(30, () => reading('d1', { temperature: 40, latency: 20 })),
    loud: {
      overheating_device: [
        ...repeat(60, () => reading('d2', { temperature: 50, latency: 20 })),
        ...repeat(70, () => reading('d2', { temperature: 95, latency: 20 })),
      ],
      silent_device: repeat(1_820, () => reading('d5', { temperature: 40, latency: 20 })),
      sustained_heat: repeat(620, () => reading('d6', { temperature: 75, latency: 20 })),
      gateway_latency_regression: repeat(5, () => reading('d3', { temperature: 40, latency: 900 })),
      authentication_threat: repeat(6, () =>
        reading('d4', { temperature: 40, latency: 20, auth: 'rejected' }),
      ),
    },
  },
  {
    bundle: 'security_workflow',
    quiet: repeat(30, (number) => login(`u${number}`, '10.0.0.1', 'OK')),
    loud: {
      credential_stuffing_cluster: repeat(25, (number) =>
        login(`u${number}`, '10.6.6.6', 'DENIED'),
      ),
      login_after_lockout: ['DENIED', 'LOCKED', 'OK', 'OK', 'OK', 'OK', 'OK', 'OK'].map((outcome) =>
        login('eve', '10.7.7.7', outcome),
      ),
      host_compromise_candidate: repeat(2, () => ({
        type: 'host.process',
        data: { host: 'h1', image: 'C:\\Mimikatz.exe', outbound_bytes: 8e8 },
      })),
    },
  },
  {
    bundle: 'telco_qos_workflow',
    quiet: repeat(30, () => probe('c1', { latency: 30, lost: 0 })),
    loud: {
      latency_regression: [
        ...repeat(60, () => probe('c2', { latency: 30, lost: 0 })),
        ...repeat(12, () => probe('c2', { latency: 400, lost: 0 })),
      ],
      packet_loss_spike: repeat(3, () => probe('c3', { latency: 30, lost: 80 })),
    },
  },
]

for (const { bundle, quiet, loud } of cases) {
  test(`${bundle}: each rule fires on its cause, and none without`, (t) => {
    t.deepEqual(run(bundle, quiet), [])
    for (const [rule, events] of Object.entries(loud)) {
      t.deepEqual(
        [...new Set(run(bundle, [...quiet, ...events]).map((event) => event.rule))],
        [rule],
      )
    }
  })
}

function run(name: string, events: readonly Sent[]): DerivedEvent[] {
  const text = readFileSync(`${packageFolder}examples/${name}.yaml`, 'utf8')
  const backtest = new Backtest(compileBundle(text))
  const startMs = Date.UTC(2024, 0, 1)
  return events.flatMap(({ type, data }, number) => {
    const attributes = { specversion: '1.0', id: `e${number}`, source: 'test', type }
    const time = new Date(startMs + number * 500).toISOString()
    return backtest
      .take(JSON.stringify({ ...attributes, time, data }))
      .filter(({ status }) => status === 'firing')
  })
}

function shot(player: string, data: { headshot: boolean; speed: number }): Sent {
  return { type: 'game.telemetry', data: { player, weapon: 'bow', action: 'shot', ...data } }
}

function scan(warehouse: string, { delay, status }: { delay: number; status: string }): Sent {
  return {
    type: 'shipment.scanned',
    data: { carrier: `of-${warehouse}`, warehouse, delay_minutes: delay, status },
  }
}

function reading(
  device: string,
  data: { temperature: number; latency: number; auth?: string },
): Sent {
  const { temperature, latency, ...auth } = data
  const ids = { device_id: device, gateway_id: `g-${device}` }
  return {
    type: 'device.reading',
    data: { ...ids, temperature_c: temperature, latency_ms: latency, ...auth },
  }
}

function login(user: string, address: string, outcome: string): Sent {
  return { type: 'auth.login', data: { user, address, outcome } }
}

function probe(cell: string, { latency, lost }: { latency: number; lost: number }): Sent {
  return {
    type: 'qos.probe',
    data: { cell, latency_ms: latency, packets_sent: 500, packets_lost: lost },
  }
}
