/** Writes the output of `clustor init`. */
import { copyFile, mkdir, readdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'

import { ClustorError, messageOf } from '../../base/errors.js'
import { createKeyFile } from '../../log.js'
import { createAuthority, issueCertificate } from '../../security.js'
import type { ClusterPlan, PlannedNode } from './cluster-plan.js'
import { proxyConfigOf, unitOf } from './deploy-files.js'
import { installScriptOf } from './install-script.js'
import { configurationFiles } from './node-settings.js'

const dayMs = 86_400_000
const authorityDays = 3_650

/** After a failure the directory is empty, so that the command can be repeated.
 *  @throws ERR_FILE_EXISTS unless the directory is missing or empty; ERR_IO; ERR_PACKAGE_MISSING. */
export async function writeFolders(plan: ClusterPlan, out: string, steps: string): Promise<void> {
  await claimDirectory(out)
  try {
    const { cluster, program, hasKeys, nodes, certificateDays } = plan
    const days = Math.max(authorityDays, certificateDays)
    await createAuthority(join(out, 'ca'), { cluster, days })
    if (hasKeys) createKeyFile(join(out, 'keys.json'))
    for (const node of nodes) await writeNodeFolder(plan, node, out)
    await writeFiles(out, {
      '.gitignore': '# These folders hold private keys.\n*\n',
      'steps.txt': `${steps}\n`,
      ...(program?.mount && { 'haproxy.cfg': proxyConfigOf(plan, program.mount) }),
    })
  } catch (cause) {
    for (const name of await readdir(out)) await rm(join(out, name), { recursive: true })
    throw cause instanceof ClustorError ? cause : cannotWrite(out, cause)
  }
}

async function claimDirectory(out: string): Promise<void> {
  try {
    await mkdir(out, { recursive: true })
    if ((await readdir(out)).length === 0) {
      // Of two commands that find it empty, only one can create this.
      await mkdir(join(out, 'ca'), { mode: 0o700 })
      return
    }
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'EEXIST') throw cannotWrite(out, cause)
  }
  const message = `${out} exists and is not an empty directory; clustor init overwrites nothing, so give another --out`
  throw new ClustorError('ERR_FILE_EXISTS', message, { fields: { path: out } })
}

async function writeNodeFolder(plan: ClusterPlan, node: PlannedNode, out: string): Promise<void> {
  const folder = join(out, node.name)
  await mkdir(folder, { mode: 0o700 })
  await issueCertificate(join(out, 'ca'), join(folder, 'identity'), {
    identity: { cluster: plan.cluster, kind: 'node', name: node.name, tenant: null },
    hosts: [node.host],
    validMs: plan.certificateDays * dayMs,
  })
  if (plan.hasKeys) await copyFile(join(out, 'keys.json'), join(folder, 'keys.json'))
  const configuration = configurationFiles(plan, node)
  await writeFiles(folder, {
    ...configuration,
    'clustor.service': unitOf(plan),
    'install.sh': installScriptOf(plan, node, Object.keys(configuration)),
  })
}

async function writeFiles(folder: string, files: Readonly<Record<string, string>>): Promise<void> {
  for (const [name, text] of Object.entries(files))
    await writeFile(join(folder, name), text, { flag: 'wx' })
}

const cannotWrite = (out: string, cause: unknown): ClustorError =>
  new ClustorError('ERR_IO', `cannot write to ${out}: ${messageOf(cause)}; give another --out`, {
    cause,
    fields: { path: out },
  })
