import { Command } from 'commander'
import { checkCatalog } from '../telemetry/catalog.js'
import { readJson, runTool } from './tool.js'

const program = new Command('telemetry_guard')
  .description('check that metric catalogs give durations in milliseconds')
  .requiredOption('--catalog <file...>', 'JSON files')
  .action(({ catalog }: { catalog: string[] }) => {
    for (const file of catalog) checkCatalog(readJson(file))
  })

await runTool(program)
