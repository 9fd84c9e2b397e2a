// Loaded into a program with `node --import`, to list what the program offers.
// With SPY_FLAGS it prints its commands and flags instead of running; with SPY_ROUTES it appends its HTTP routes to that file.
import { subscribe } from 'node:diagnostics_channel'
import { appendFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import type * as Commander from 'commander'
import type { FastifyInstance } from 'fastify'

const { SPY_FLAGS: program, SPY_ROUTES: routesFile } = process.env

if (program !== undefined) {
  const { Command } = createRequire(process.argv[1] ?? '')('commander') as typeof Commander
  Command.prototype.parseAsync = function (this: Commander.Command) {
    console.log(linesOf(this, program).join('\n'))
    return Promise.resolve(this)
  }
}

if (routesFile !== undefined) {
  subscribe('fastify.initialization', (message) => {
    const { fastify } = message as { readonly fastify: FastifyInstance }
    fastify.addHook('onRoute', ({ method, url }) => {
      const route = url.replaceAll(/:\w+/g, ':_')
      for (const verb of [method].flat()) appendFileSync(routesFile, `${verb} ${route}\n`)
    })
  })
}

function linesOf(command: Commander.Command, prefix: string): string[] {
  const flags = command.options.flatMap(({ short, long, argChoices = [] }) => [
    ...[short, long].flatMap((flag) => flag ?? []),
    ...argChoices.map((choice) => `${String(long)}=${choice}`),
  ])
  const below = command.commands.flatMap((each) =>
    [each.name(), ...each.aliases()].flatMap((name) => linesOf(each, `${prefix} ${name}`)),
  )
  return [prefix, ...flags.map((flag) => `${prefix} ${flag}`), ...below]
}
