import { existsSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'

import { TestProcess } from '../../src/testing.js'
import { packageRoot } from '../house/project.js'
import { withVariables } from '../support/node-options.js'

export type Environment = Readonly<Record<string, string>>

/** What the release tests read of a package.json. */
export interface Manifest {
  readonly name: string
  readonly version: string
  readonly bin: Readonly<Record<string, string>>
  readonly exports: Readonly<Record<string, string | { readonly types: string }>>
}

/** Where a command runs, and the variables that it gets besides those of this process. */
export interface Place {
  readonly cwd: string
  readonly env?: Environment
}

const packageFolders = ['.', 'src/services/craton', 'src/services/ceptra', 'src/services/caxton']

/** A compiled checkout: that of a release while it is recorded, this one in the tests. */
export class Build {
  readonly root: string
  readonly packages: readonly { readonly folder: string; readonly manifest: Manifest }[]

  constructor(root = packageRoot) {
    this.root = path.resolve(root)
    this.packages = packageFolders
      .filter((folder) => this.has(`${folder}/package.json`))
      .map((folder) => path.join(this.root, folder))
      .map((folder) => ({
        folder,
        manifest: JSON.parse(readFileSync(path.join(folder, 'package.json'), 'utf8')) as Manifest,
      }))
  }

  get version(): string {
    return this.packages[0]?.manifest.version ?? ''
  }

  has(file: string): boolean {
    return existsSync(path.join(this.root, file))
  }

  /** Loads one of its compiled modules. */
  import<Module>(file: string): Promise<Module> {
    return import(pathToFileURL(path.join(this.root, file)).href) as Promise<Module>
  }

  /** Starts a command line whose first word is a program of its packages. Words are separated by spaces. */
  start(line: string, { cwd, env = {} }: Place): TestProcess {
    const [program = '', ...words] = line.split(' ')
    const [file] = this.packages.flatMap(({ folder, manifest }) => {
      const relative = manifest.bin[program]
      return relative === undefined ? [] : [path.join(folder, relative)]
    })
    if (file === undefined) throw new Error(`${this.root} has no program ${program}`)
    const launcher = /\.m?js$/.test(file) ? process.execPath : 'sh'
    return TestProcess.start([launcher, file, ...words], {
      cwd,
      env: withVariables(process.env, env),
    })
  }

  /** Runs a command line that must succeed. @returns its standard output. */
  async run(line: string, place: Place): Promise<string> {
    const { code, stdout, stderr } = await this.start(line, place).finish()
    if (code !== 0) throw new Error(`${line} exited with ${String(code)}: ${stdout}${stderr}`)
    return stdout
  }
}
