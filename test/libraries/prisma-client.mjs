import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'

const head = `
generator client {
  provider = "prisma-client-js"
  output   = "prisma"
}
datasource db {
  provider = "sqlite"
}`

/**
 * @param {string} directory must be inside this package
 * @param {string} models in Prisma's schema language
 * @returns {Promise<string>} the folder of the generated module
 */
export async function generatePrisma(directory, models) {
  const file = path.join(directory, 'schema.prisma')
  const program = path.join(import.meta.dirname, 'node_modules/prisma/build/index.js')
  // Generating needs no schema engine, which Prisma would otherwise download.
  const offline = { CHECKPOINT_DISABLE: '1', PRISMA_SCHEMA_ENGINE_BINARY: process.execPath }
  writeFileSync(file, `${head}\n${models}`)
  await promisify(execFile)(process.execPath, [program, 'generate', `--schema=${file}`], {
    env: { ...process.env, ...offline },
  })
  return path.join(directory, 'prisma')
}
