import { Command } from 'commander'
import type { ServerOptions } from './server.js'
import { clientOf, withServer } from './server.js'
import { readText } from './files.js'

/** Commands for bundles. */
export function definitionCommands(): Command[] {
  return [defineCommand(), activateCommand(), abortCommand()]
}

function defineCommand(): Command {
  const command = new Command('define')
    .description('give the cluster a bundle of rules; the first version is in force at once')
    .argument('<bundle>', 'a YAML file')
    .option(
      '--activate',
      'let it take over from the version in force as soon as it has read the log',
    )
  return withServer(command).action(
    async (file: string, options: ServerOptions & { activate?: true }) => {
      const client = clientOf(options)
      const { name, version, state, inForce, warnings } = await client.define(readText(file))
      for (const warning of warnings) process.stderr.write(`ceptra: ${warning}\n`)
      if (state === 'active') console.log(`${name} version ${version} is in force`)
      else if (options.activate) {
        await client.activate(name)
        console.log(`${name} version ${version} is in force, after version ${inForce}`)
      } else {
        console.log(`${name} version ${version} waits; version ${inForce} is in force`)
        console.log(`  ceptra activate ${name}`)
      }
    },
  )
}

function activateCommand(): Command {
  const command = new Command('activate')
    .description('put the version that waits into force, on all nodes at the same entry of the log')
    .argument('<name>', 'the name of the bundle')
  return withServer(command).action(async (name: string, options: ServerOptions) => {
    const { version } = await clientOf(options).activate(name)
    console.log(`${name} version ${version} is in force`)
  })
}

function abortCommand(): Command {
  const command = new Command('abort')
    .description('give up the version that waits')
    .argument('<name>', 'the name of the bundle')
  return withServer(command).action(async (name: string, options: ServerOptions) => {
    await clientOf(options).post('/v1/abort', name)
    console.log(`no version of ${name} waits any more`)
  })
}
