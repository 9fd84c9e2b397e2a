import type { ConsolePages, PageFacts, Reason, RowFacts, SectionFacts } from 'clustor/admin'
import { canonicalText } from '../../core/event.js'
import type { ReadEvent } from '../events/reader.js'
import { trustsLoopback } from '../config/config.js'
import type { Services } from '../services.js'
import { backendReasons } from './backend-reasons.js'
import { answerQuery, count, tableSections } from './tables.js'

/** Events that the table shows. */
const newestMax = 6

export function addConsolePage(pages: ConsolePages, services: Services): void {
  const link = { name: 'craton', key: 'c' }
  services.replica.why.add('craton-tables', () => backendReasons(services))
  // The console lets in whoever is on this machine, so it must not show more than the API shows them.
  if (!trustsLoopback(services.config)) {
    const note = 'This node asks every caller for credentials: use craton-admin or psql.'
    pages.add(link, () => ({ state: 'Events are not shown here.', note }))
    return
  }
  services.replica.why.add('craton', () => stoppedProjections(services))
  pages.add(
    { ...link, query: (question) => answerQuery(services, question) },
    (about) => consolePage(services, about),
    () => ({ count: stoppedProjections(services).length, of: 'stopped projections' }),
  )
}

const stoppedProjections = ({ databases }: Services): Reason[] =>
  databases.opened().flatMap(({ tenant, failed }) =>
    failed.map((name) => ({
      code: 'projection-stopped',
      subject: `${tenant}/${name}`,
      sentence: `Projection ${name} of tenant ${tenant} has stopped because its rule failed.`,
      help: `\`craton-admin projection status --tenant ${tenant}\` shows the error.`,
      canWait: true,
    })),
  )

/** What the console of a node says about its events: the newest ones, one of them with its proof, and the tables.
 *  @param about `TENANT/POSITION`, or a tenant alone: the newest event then. */
async function consolePage(services: Services, about: string): Promise<PageFacts> {
  const { replica, tenants } = services
  const { size } = replica.log
  const [name = '', wanted = ''] = about.split('/')
  const tenant = name === '' ? tenants.list()[0] : tenants.find(name)
  const state = `${count(size)} events, every one signed.`
  if (tenant === undefined)
    return { state: name === '' ? 'No tenant has events yet.' : `There is no tenant ${name}.` }
  const events = await newestEvents(services, tenant.id)
  const event = /^\d{1,15}$/.test(wanted)
    ? await eventAt(services, tenant.id, wanted)
    : events.at(-1)
  const position = Number(event?.position)
  const stopped = stoppedProjections(services).length
  const wrong =
    stopped === 1 ? 'One projection has stopped.' : `${stopped} projections have stopped.`
  return {
    state,
    ...(stopped > 0 && { wrong }),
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
      ...(event === undefined ? [] : [await proofOf(services, tenant.id, event)]),
    ],
    narrow: [...tableSections(services, tenant.id), ...otherTenants(services, tenant.id)],
  }
}

async function newestEvents({ reader }: Services, tenant: number): Promise<readonly ReadEvent[]> {
  const query = { after: -1, limit: newestMax, direction: 'backward' } as const
  return (await reader.events(tenant, query)).events.toReversed()
}

async function eventAt(
  { reader }: Services,
  tenant: number,
  position: string,
): Promise<ReadEvent | undefined> {
  const { events } = await reader.events(tenant, { after: Number(position) - 1, limit: 1 })
  return events.find((each) => each.position === position)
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
