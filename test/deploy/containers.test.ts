import test from 'ava'
import { validate } from 'dockerfile-utils'
import type { StatefulSet } from 'kubernetes-types/apps/v1.js'
import type { EnvVar } from 'kubernetes-types/core/v1.js'
import { parseAllDocuments } from 'yaml'
import { environmentLayer } from '../../src/config/config-layers.js'
import { resolveNodeConfig } from '../../src/config/node-config.js'
import { readProjectFile } from '../house/project.js'
import { assertCompiles } from './tool.js'

interface Manifest {
  readonly apiVersion: string
  readonly kind: string
}

const manifests = parseAllDocuments(readProjectFile('deploy/kubernetes/clustor.yaml')).map(
  (document) => document.toJS() as Manifest,
)
const statefulSet = manifests.find(({ kind }) => kind === 'StatefulSet') as StatefulSet
const pod = statefulSet.spec?.template.spec

/** A program that compiles when each manifest has the shape that Kubernetes gives its kind, and no field that it does not know. */
function typedProgram(): string {
  return manifests
    .map((manifest, at) => {
      const { apiVersion, kind } = manifest
      const group = apiVersion.includes('/') ? apiVersion : `core/${apiVersion}`
      return `export const manifest${at}: import('kubernetes-types/${group}').${kind} = ${JSON.stringify(manifest, null, 2)}`
    })
    .join('\n')
}

test('the manifests have the shapes and fields of Kubernetes', (t) => {
  t.is(manifests.length, 4)
  assertCompiles(t, typedProgram())
})

/** The variables of a pod as Kubernetes fills them in. */
function environmentOf(name: string): Record<string, string> {
  const environment: Record<string, string> = {}
  const variables: readonly EnvVar[] = pod?.containers[0]?.env ?? []
  for (const { name: variable, value, valueFrom } of variables) {
    const field = valueFrom?.fieldRef?.fieldPath === 'metadata.name' ? name : 'default'
    environment[variable] = (value ?? field).replaceAll(
      /\$\((\w+)\)/g,
      (_, other: string) => environment[other] ?? '',
    )
  }
  return environment
}

test('each pod gets a valid configuration, in which it is a member with a certificate of its own', (t) => {
  for (const name of ['clustor-0', 'clustor-1', 'clustor-2']) {
    const image = { CLUSTOR_DATA_DIR: '/var/lib/clustor' }
    const config = resolveNodeConfig([environmentLayer({ ...image, ...environmentOf(name) })])

    t.is(config.members.length, statefulSet.spec?.replicas ?? 0)
    t.is(config.members.find((member) => member.name === name)?.listen, `${name}.clustor:26021`)
    t.is(config.tls?.certFile, `/identity/${name}.crt`)
  }
})

test('the Dockerfile is one, and its image keeps data where the manifests mount it', (t) => {
  const text = readProjectFile('deploy/Dockerfile')
  const mounted = pod?.containers[0]?.volumeMounts?.map(({ mountPath }) => mountPath) ?? []

  t.deepEqual(
    validate(text).map(({ message }) => message),
    [],
  )
  t.true(mounted.includes(/CLUSTOR_DATA_DIR=(\S+)/.exec(text)?.[1] ?? 'none'))
})
