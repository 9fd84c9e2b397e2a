import { Command } from 'commander'
import { checkManifests, writeManifests } from './manifests.js'
import { runTool } from './tool.js'

const program = new Command('spec_sync')
  .description('compare the manifests with the specifications that ceptra was built against')
  .option('--check', 'compare without writing (the default)')
  .option('--write', 'regenerate the manifests, after a specification has changed')
  .option('--quiet', 'print only errors')
  .action(({ write, quiet }: { write?: true; quiet?: true }) => {
    const documents = write ? writeManifests() : checkManifests()
    if (quiet) return
    for (const { name, sha256 } of documents) console.log(`${sha256.slice(0, 16)}  ${name}`)
  })

await runTool(program)
