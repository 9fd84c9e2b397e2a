import { causes } from './causes.js'

const incidentsMax = 200
const severities = ['critical', 'error', 'warning', 'info']

/** One incident per cause: findings that share it only add to it. */
export default async (message, ctx) => {
  if (message.sender !== 'detect') return answer(JSON.stringify(message.content), ctx)
  const { lines, findings } = message.content
  ctx.state.set('lines', (ctx.state.get('lines') ?? 0) + lines)
  for (const finding of findings) {
    const cause = causeOf(finding)
    const known = ctx.state.get(`incident:${cause}`)
    if (known === undefined) await open(cause, finding, ctx)
    else ctx.state.set(`incident:${cause}`, joined(known, finding))
  }
}

export const resources = {
  incidents: {
    description: 'The open incidents, the worst first',
    read: (_variables, ctx) => incidents(ctx),
  },
}

export const prompts = {
  handover: {
    description: 'A note about the open incidents for the next shift',
    get: (_arguments, ctx) =>
      `Write a short handover note for the next shift.\n\n${answer('', ctx)}`,
  },
}

export const tools = {
  incidents: {
    description: 'Lists what is broken: open incidents, the worst first',
    inputSchema: { type: 'object', properties: {} },
    run: (_arguments, ctx) => incidents(ctx),
  },
  resolve_incident: {
    description: 'Marks an incident as resolved',
    inputSchema: {
      type: 'object',
      properties: { id: { type: 'integer', description: 'number of the incident' } },
      required: ['id'],
    },
    run: ({ id }, ctx) => resolve(id, ctx),
  },
}

function causeOf({ program, pattern, sample }) {
  const known = causes.find(({ matches }) => matches.test(sample))
  return known?.cause ?? `${program} ${pattern}`.slice(0, 120)
}

async function open(cause, finding, ctx) {
  const id = (ctx.state.get('last-id') ?? 0) + 1
  if (incidents(ctx).length >= incidentsMax) return
  ctx.state.set('last-id', id)
  const { program, sample, severity, count, first, last } = finding
  const known = causes.find((candidate) => candidate.cause === cause)
  const title = known?.title ?? `${program || 'The log'} reports: ${sample.slice(0, 100)}`
  const advice = await ctx.ask('explain', { cause, program, sample })
  const incident = {
    id,
    cause,
    title,
    severity,
    count,
    first,
    last,
    sample,
    advice,
    programs: [program],
  }
  ctx.state.set(`incident:${cause}`, incident)
  if (severity === 'critical') ctx.send('notify', incident)
}

function joined(incident, { program, severity, count, sample, last }) {
  const isWorse = severities.indexOf(severity) < severities.indexOf(incident.severity)
  const programs = incident.programs.includes(program)
    ? incident.programs
    : [...incident.programs, program].slice(0, 8)
  return {
    ...incident,
    programs,
    count: incident.count + count,
    last: last || incident.last,
    ...(isWorse ? { severity, sample } : {}),
  }
}

function incidents(ctx) {
  return ctx.state
    .keys('incident:')
    .map((key) => ctx.state.get(key))
    .sort(
      (left, right) =>
        severities.indexOf(left.severity) - severities.indexOf(right.severity) ||
        right.count - left.count,
    )
}

function resolve(id, ctx) {
  const found = incidents(ctx).filter((incident) => id === 'all' || incident.id === Number(id))
  for (const { cause } of found) ctx.state.delete(`incident:${cause}`)
  return found.length === 0 ? `there is no open incident ${id}` : `resolved ${found.length}`
}

function answer(question, ctx) {
  const [, id] = /\bresolve\s+(all|\d+)/i.exec(question) ?? []
  if (id !== undefined) return resolve(id, ctx)
  const lines = ctx.state.get('lines') ?? 0
  const found = incidents(ctx)
  if (lines === 0) return 'I have read no log yet: journalctl -n 9999 | npx caxton send intake -'
  if (found.length === 0) return `Nothing is broken in the ${lines} lines that I have read.`
  const shown = found.slice(0, 10).map(describe)
  const more = found.length > 10 ? [`and ${found.length - 10} more`] : []
  return [`${found.length} open incidents in ${lines} lines.`, ...shown, ...more].join('\n\n')
}

function describe({ id, title, severity, count, first, last, programs, sample, advice }) {
  const when = first === '' ? '' : `, ${first}${last === first ? '' : ` to ${last}`}`
  const who = programs.filter((program) => program !== '').join(', ')
  return [
    `${id}. ${title} (${severity})`,
    `   ${count} line${count === 1 ? '' : 's'}${who === '' ? '' : ` from ${who}`}${when}`,
    `   "${sample.slice(0, 160)}"`,
    `   What helps: ${advice}`,
  ].join('\n')
}
