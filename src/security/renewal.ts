/** Renews a running node's certificate by a signing request, so that its private key never leaves the node. */
import { X509Certificate, createPrivateKey } from 'node:crypto'
import { readFile, rename } from 'node:fs/promises'
import path from 'node:path'
import { ClustorError, messageOf } from '../base/errors.js'
import { replaceFile, syncDirectory } from '../os/replace-file.js'
import { createSigningRequest } from './authority.js'
import type { Credentials } from './credentials.js'
import { nextKeyFile } from './next-key.js'

/** Makes the next key, and keeps it beside the current one until its certificate is installed. @returns the signing request. */
export async function requestRenewal(credentials: Credentials, name: string): Promise<string> {
  const { request, key } = await createSigningRequest(name)
  await replaceFile(nextKeyFile(credentials.files), key)
  return request
}

/** Stores the certificate for the next key, and uses both from now on.
 *  @throws ERR_CERTIFICATE, with the files unchanged, unless a trusted CA issued it for that key. */
export async function installRenewal(credentials: Credentials, certificate: string): Promise<void> {
  const { certFile, keyFile } = credentials.files
  try {
    await checkRenewal(credentials, new X509Certificate(certificate))
  } catch (cause) {
    const message = `the certificate cannot be installed: ${messageOf(cause)}`
    throw new ClustorError('ERR_CERTIFICATE', message, { cause })
  }
  await replaceFile(certFile, certificate, 0o644)
  await rename(nextKeyFile(credentials.files), keyFile)
  await syncDirectory(path.dirname(keyFile))
  credentials.refresh()
}

async function checkRenewal(credentials: Credentials, certificate: X509Certificate): Promise<void> {
  if (!credentials.authorities.some(({ publicKey }) => certificate.verify(publicKey))) {
    throw new Error(`it is not signed by the authority in ${credentials.files.caFile ?? 'use'}`)
  }
  const key = createPrivateKey(await readFile(nextKeyFile(credentials.files)))
  if (!certificate.checkPrivateKey(key)) throw new Error('it is not for the newest signing request')
}
