import { createHash, randomBytes } from 'node:crypto'
import { appendFileSync } from 'node:fs'
import type { Command } from 'commander'
import { CratonError } from '../../core/errors.js'
import { createMasterKeyFile } from '../../keys/master-key.js'
import type { Access, ApiKey } from '../../server/api/gate.js'
import { accessLevels } from '../../server/api/gate.js'

interface ApiKeyOptions {
  readonly file: string
  readonly name: string
  readonly access: string
  readonly tenants?: string
}

/** Commands that make keys. They write files of this machine, and ask no server. */
export function addKeyCommands(program: Command): void {
  const keys = program.command('keys').description('create master keys and API keys')
  keys
    .command('create')
    .description('create a master key, for encryption.kms_key_id on all nodes')
    .argument('<FILE>')
    .action((file: string) => {
      createMasterKeyFile(file)
      console.log(
        `${file}: copy it to every node, and keep one copy elsewhere; without it nobody reads the events`,
      )
    })
  keys
    .command('api')
    .description(
      'create an API key and add its hash to auth.api_keys_file, which nodes read at startup',
    )
    .requiredOption('--file <FILE>', 'auth.api_keys_file')
    .requiredOption('--name <NAME>', 'name of the owner')
    .option('--access <LEVEL>', 'read, write or admin', 'write')
    .option('--tenants <NUMBERS>', 'only these tenants, such as 1,2')
    .action(createApiKey)
}

function createApiKey({ file, name, access, tenants }: ApiKeyOptions): void {
  if (!accessLevels.includes(access as Access) || access === 'public') {
    throw new CratonError(
      'invalid_request',
      `--access is ${access}; it must be read, write or admin`,
    )
  }
  const secret = `craton_${randomBytes(24).toString('base64url')}`
  const key: ApiKey = {
    name,
    access: access as Access,
    tenants: tenants?.split(',').map(Number) ?? null,
    sha256: createHash('sha256').update(secret).digest('hex'),
  }
  appendFileSync(file, `${JSON.stringify(key)}\n`, { mode: 0o600 })
  console.log(secret)
}
