import type { PageFacts, RowFacts, SectionFacts } from 'clustor/admin'
import { canonicalText } from '../core/event.js'
import type { ReadEvent } from './events/reader.js'
import type { Services } from './services.js'

/** Events that the table shows. */
const newestMax = 20

/** What the console of a node says about its events: the newest ones, and one of them with its proof.
 *  @param about `TENANT/POSITION`, or a tenant alone: the newest event then. */
export async function consolePage(services: Services, about: string): Promise<PageFacts> {
  const { replica, tenants, reader } = services
  const { size } = replica.log
  const [name = '', wanted = ''] = about.split('/')
  const tenant = name === '' ? tenants.list()[0] : tenants.find(name)
  const state = `${count(size)} events, every one in a signed log.`
  if (tenant === undefined) return { state: 'No tenant has events yet.' }
  const first = Math.max(0, size - newestMax)
  const { events } = await reader.events(tenant.id, { after: first - 1, limit: newestMax })
  const position = wanted === '' ? Number(events.at(-1)?.position ?? -1) : Number(wanted)
  const found = await reader.events(tenant.id, { after: position - 1, limit: 1 })
  const event = found.events.find((each) => Number(each.position) === position)
  return {
    state,
    note: `Tenant ${tenant.name}.`,
    isEven: true,
    broad: [
      {
        title: `Newest events of ${tenant.name}`,
        table: {
          head: ['stream', '#version', 'event', '#position', '#time'],
          rows: events.toReversed().map((each) => rowOf(each, tenant.id, position)),
          isFiltered: true,
        },
      },
      ...otherTenants(services, tenant.id),
    ],
    narrow: event === undefined ? [] : [await proofOf(services, tenant.id, event)],
  }
}

function rowOf(event: ReadEvent, tenant: number, current: number): RowFacts {
  const { subject, version, type, position, time } = event
  return {
    isCurrent: Number(position) === current,
    cells: [
      { text: subject, about: `${tenant}/${position}` },
      count(version),
      type,
      count(Number(position)),
      new Date(time).toISOString().slice(0, 19).replace('T', ' '),
    ],
  }
}

async function proofOf(
  { notary }: Services,
  tenant: number,
  { position, version, ...event }: ReadEvent,
): Promise<SectionFacts> {
  return {
    title: `Event ${count(Number(position))}`,
    aside: `${event.subject}, version ${count(version)}`,
    receipt: {
      receipt: await notary.receipt(tenant, Number(position)),
      verifier: notary.verifier,
      text: canonicalText(event),
    },
    command: `craton-admin receipt ${position} --tenant ${tenant} > r && craton-admin verify --receipt r`,
  }
}

function otherTenants({ tenants }: Services, current: number): SectionFacts[] {
  const all = tenants.list()
  if (all.length < 2) return []
  const rows = all.map(({ id, name }) => ({
    isCurrent: id === current,
    cells: [{ text: name, about: String(id) }, count(id)],
  }))
  return [{ title: 'Tenants', table: { head: ['tenant', '#id'], rows, isFiltered: true } }]
}

const count = (value: number): string => value.toLocaleString('en-US')
