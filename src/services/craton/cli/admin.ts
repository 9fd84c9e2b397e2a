import { Command } from 'commander'
import { version } from '../core/version.js'
import { addClusterCommands } from './admin/cluster.js'
import { addDataCommands } from './admin/data.js'
import { addDiagnosticsCommands } from './admin/diagnostics.js'
import { addKeyCommands } from './admin/keys.js'
import { addProofCommands } from './admin/proofs.js'
import { addTableCommands } from './admin/tables.js'
import { runCommand } from './run.js'

const program = new Command('craton-admin')
  .description('Manages the nodes, tenants, events and proofs of craton.')
  .version(version, '-V, --version', 'Print version')
  .helpOption('-h, --help', 'Print help')
  .option('-s, --server <ADDRESSES>', 'node addresses, comma-separated (CRATON_SERVER)')
  .option('-t, --tenant <TENANT>', 'tenant number or name', '1')
  .option('--json', 'print JSON')
  .option('--api-key <KEY>', 'API key of the caller (CRATON_API_KEY)')
  .option('--tls-cert <FILE>', 'client certificate, for an https server')
  .option('--tls-key <FILE>', 'private key of the client certificate')
  .option('--tls-ca <FILE>', 'CA that issued the certificate of the server')

addDataCommands(program)
addProofCommands(program)
addTableCommands(program)
addClusterCommands(program)
addDiagnosticsCommands(program)
addKeyCommands(program)
await runCommand(program)
