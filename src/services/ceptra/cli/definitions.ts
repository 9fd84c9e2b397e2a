import { Command } from 'commander'
import { counted, note } from './describe.js'
import type { ServerOptions } from './server.js'
import { clientOf, withServer } from './server.js'
import { readText } from './files.js'

/** Commands for bundles. */
export function definitionCommands(): Command[] {
  return [checkCommand(), defineCommand(), activateCommand(), abortCommand(), removeCommand()]
}

function checkCommand(): Command {
  return new Command('check')
    .description('check a bundle without a cluster, and estimate the memory of its windows')
    .argument('<bundle>', 'a YAML file')
    .action(async (file: string) => {
      const { compileBundle } = await import('../language/bundle.js')
      const { budgetsOf, warningsOf } = await import('../engine/budget.js')
      const bundle = compileBundle(await readText(file))
      for (const warning of warningsOf(bundle)) note(warning)
      console.log(
        `${bundle.name} version ${bundle.version} is valid: ${counted(bundle.rules.length, 'rule')}`,
      )
      for (const { queries, panes, slots, seriesMax } of budgetsOf(bundle)) {
        console.log(
          `  ${queries.join(', ')}: up to ${slots / panes} series with a sample in each of ${panes} panes, or ${seriesMax} with one sample, per partition with the default state_bytes_max`,
        )
      }
    })
}

function defineCommand(): Command {
  const command = new Command('define')
    .description('upload a bundle of rules; its first version is activated, later ones are staged')
    .argument('<bundle>', 'a YAML file')
    .option('--activate', 'activate it as soon as it has warmed up from the log')
  return withServer(command).action(
    async (file: string, options: ServerOptions & { activate?: true }) => {
      const client = clientOf(options)
      const { name, version, state, inForce, warnings } = await client.define(await readText(file))
      for (const warning of warnings) note(warning)
      if (state === 'active') console.log(`${name} version ${version} is in force`)
      else if (options.activate) {
        await client.activate(name)
        console.log(`${name} version ${version} is in force, after version ${inForce}`)
      } else {
        console.log(`${name} version ${version} is staged; version ${inForce} is in force`)
        console.log(`  ceptra activate ${name}`)
      }
    },
  )
}

function activateCommand(): Command {
  const command = new Command('activate')
    .description('activate the staged version, at the same log entry on all nodes')
    .argument('<name>', 'the name of the bundle')
    .option(
      '--override <partition...>',
      'do not wait for these partitions to warm up; they accept no events until they have',
    )
  return withServer(command).action(
    async (name: string, options: ServerOptions & { override?: string[] }) => {
      const { version } = await clientOf(options).activate(name, options.override)
      console.log(`${name} version ${version} is in force`)
    },
  )
}

function abortCommand(): Command {
  const command = new Command('abort')
    .description('discard the staged version')
    .argument('<name>', 'the name of the bundle')
  return withServer(command).action(async (name: string, options: ServerOptions) => {
    await clientOf(options).post('/v1/abort', name)
    console.log(`no version of ${name} is staged`)
  })
}

function removeCommand(): Command {
  const command = new Command('remove')
    .description('remove a bundle with its windows, and resolve its alerts')
    .argument('<name>', 'the name of the bundle')
    .option('--discard', 'drop the events that its sinks have yet to get')
  return withServer(command).action(
    async (name: string, options: ServerOptions & { discard?: true }) => {
      const { resolved, waiting } = await clientOf(options).remove(name, options)
      console.log(`${name} is removed; ${counted(resolved, 'alert')} resolved`)
      if (waiting > 0)
        console.log(`its sinks stay until they have ${counted(waiting, 'more event')}`)
    },
  )
}
