import type { FastifyInstance, FastifyRequest } from 'fastify'
import { removeBundle } from '../cluster/removal.js'
import { budgetsOf } from '../engine/budget.js'
import { CeptraError, messageOf } from '../errors.js'
import type { Bundle } from '../language/bundle.js'
import { compileBundle } from '../language/bundle.js'
import { inlineSecretWarnings, redact, unredact } from '../language/redaction.js'
import type { Services } from '../node/services.js'
import { compareVersions } from '../partition/explainer.js'
import { totalsOf } from '../partition/totals.js'
import type { WithQuery } from './request.js'
import { bodyOf, invalid, observer, operator } from './request.js'

/** Bundles: define, look at, try, activate, give up. */
export function definitionRoutes(app: FastifyInstance, services: () => Services): void {
  app.get('/v1/definitions', observer, async () => {
    const views = (await services().partitions.forReading()).map(({ view }) => view)
    return {
      active: totalsOf(views.flatMap(({ bundles }) => bundles)),
      staged: totalsOf(views.flatMap(({ staged }) => staged)),
    }
  })

  app.get<{ Params: { name: string } }>(
    '/v1/definitions/:name',
    observer,
    async ({ params }, reply) => {
      const [first] = await services().partitions.forReading()
      const text = await first?.ask('definition', params.name)
      if (typeof text === 'string') return reply.type('application/yaml').send(redact(text))
      throw new CeptraError(
        'ERR_BUNDLE_UNKNOWN',
        `there is no bundle ${params.name}; \`ceptra status\` lists them`,
      )
    },
  )

  app.delete<WithQuery & { Params: { name: string } }>(
    '/v1/definitions/:name',
    operator('remove'),
    ({ params: { name }, query: { discard = 'false' } }) => {
      if (discard !== 'true' && discard !== 'false') throw invalid('discard must be true or false')
      return removeBundle(services(), { name, ...(discard === 'true' && { discard: true }) })
    },
  )

  app.post('/v1/definitions/validate', observer, (request) => {
    const bundle = bundleOf(request)
    const { name, version, rules, queries } = bundle
    return {
      name,
      version,
      rules: rules.length,
      queries: queries.length,
      warnings: [...services().versions.check(bundle), ...inlineSecretWarnings(bundle.text)],
      memory: budgetsOf(bundle),
    }
  })

  // It reads the log of this very node: nobody else is disturbed.
  app.post('/v1/backtest', observer, async (request) => {
    const bundle = bundleOf(request)
    return compareVersions(await services().partitions.forReading(), bundle)
  })

  app.post('/v1/definitions', operator('define'), (request) => define(services(), request))
  app.post<WithQuery>('/v1/activate', operator('activate'), (request) => {
    const { versions, partitions } = services()
    const overrides = [request.query['override'] ?? []]
      .flat()
      .map((name) => partitions.get(name).name)
    return versions.activate(bodyOf(request).trim(), overrides)
  })
  app.post('/v1/abort', operator('abort'), (request) =>
    services().versions.abort(bodyOf(request).trim()),
  )
}

async function define(services: Services, request: FastifyRequest): Promise<object> {
  const given = bundleOf(request)
  const [first] = await services.partitions.caughtUp()
  const stored = (await first?.ask('definition', given.name)) ?? null
  const bundle = compiled(() => unredact(given.text, stored))
  const answer = await services.versions.define(bundle)
  const problems = await services.secrets.problemsOf(bundle.sinks)
  return {
    ...answer,
    warnings: [...answer.warnings, ...inlineSecretWarnings(bundle.text), ...problems],
  }
}

const bundleOf = (request: FastifyRequest): Bundle => compiled(() => bodyOf(request))

function compiled(textOf: () => string): Bundle {
  try {
    return compileBundle(textOf())
  } catch (error) {
    throw new CeptraError('ERR_BUNDLE_INVALID', messageOf(error), { cause: error })
  }
}
