import { mkdir, mkdtemp, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { ExecutionContext } from 'ava'
import test from 'ava'
import { MovingDirectory } from '../../sql/moving-directory.js'
import { Template } from '../../sql/template.js'

const archive = Buffer.from('the files of an empty database')

async function createFolder(t: ExecutionContext): Promise<string> {
  const folder = await mkdtemp(path.join(tmpdir(), 'craton-template-'))
  t.teardown(() => rm(folder, { recursive: true }))
  return folder
}

/** Counts the runs of `initdb`. Each `start` is another process. */
class Installation {
  runs = 0
  version = 'aaaa'
  readonly #codeFolder: string

  constructor(codeFolder: string) {
    this.#codeFolder = codeFolder
  }

  start(projections: string): Template {
    const create = (): Promise<Uint8Array> => {
      this.runs += 1
      return Promise.resolve(archive)
    }
    return new Template({
      projections,
      codeFolder: this.#codeFolder,
      version: this.version,
      create,
    })
  }
}

test('initdb runs once for a data directory, also if the installation cannot be written', async (t) => {
  const projections = await createFolder(t)
  const installation = new Installation(path.join(projections, 'missing'))
  const first = installation.start(projections)

  const together = await Promise.all([first.read(), first.read()])
  const later = [await first.read(), await installation.start(projections).read()]

  t.deepEqual([...together, ...later], [archive, archive, archive, archive])
  t.is(installation.runs, 1)
})

test('a writable installation keeps the template for other data directories', async (t) => {
  const installation = new Installation(await createFolder(t))
  await installation.start(await createFolder(t)).read()

  t.deepEqual(await installation.start(await createFolder(t)).read(), archive)
  t.is(installation.runs, 1)
})

test('a damaged template, and one of another version, are replaced', async (t) => {
  const projections = await createFolder(t)
  const installation = new Installation(path.join(projections, 'missing'))
  await installation.start(projections).read()
  const file = path.join(projections, 'template-aaaa.tar.gz')
  const bytes = await readFile(file)
  await writeFile(file, bytes.fill(0, 20, 24))

  t.deepEqual(await installation.start(projections).read(), archive)
  installation.version = 'bbbb'
  await installation.start(projections).read()

  t.is(installation.runs, 3)
  t.deepEqual(await readdir(projections), ['template-bbbb.tar.gz'])
})

test('an open database follows its directory, although the old name is taken again', async (t) => {
  const folder = await createFolder(t)
  const [next, live] = [path.join(folder, 'next'), path.join(folder, 'live')]
  await Promise.all([mkdir(next), mkdir(live)])
  const directory = new MovingDirectory(next, live)
  const before = directory.use(String)

  await rm(live, { recursive: true })
  await rename(next, live)
  await mkdir(next)

  t.deepEqual([before, directory.use(String)], [next, live])
})
