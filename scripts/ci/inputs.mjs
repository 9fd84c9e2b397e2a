// Which files of the checkout can change the result of a job. Every file can, except for these:
//
//   - test files that the job does not run;
//   - products that its test code does not name;
//   - pages of the manual that its test code does not name.
//
// The test code of a job is the files that it starts, and all that they import or name in turn, apart from the engine's source. The
// engine reads no page and no product. If a job's test code is unknown, or lists the project's files, nothing is excluded.
// A job that only compiles may name its inputs instead.

import { readFileSync } from 'node:fs'
import path from 'node:path'

/** @typedef {import('./jobs.mjs').Job} Job */

/**
 * @typedef {object} References what one file of test code names
 * @property {string[]} code further files of test code
 * @property {string[]} pages file names without their folders, because tests often join those to a path
 * @property {string[]} products
 * @property {boolean} readsAnyPage it computes the name of a page
 * @property {boolean} readsAnyFile
 */

const products = ['craton', 'ceptra', 'caxton']
const testFile = /\.test\.ts$|^native\/test\/\w+_test\.cc$/
/** ceptra's manifests hold a hash of each specification, so those are no mere pages. */
const pageFile = /(^|\/)(README\.md|CHANGELOG\.md|docs\/(?!specification\.md).*\.md)$/
const codeFile = /\.(tsx?|[cm]?js|sh|cc|h)$/
const engineSource = /^src\/(?!services\/)/
const commentLine = /^\s*(\/\/|\/\*|\* |# ).*$/gm

export class JobInputs {
  #root
  /** @type {Set<string>} */
  #files
  /** @type {Map<string, References>} */
  #references = new Map()

  /**
   * @param {string} root
   * @param {string[]} files all of the checkout, by their path below the root
   */
  constructor(root, files) {
    this.#root = root
    this.#files = new Set(files)
  }

  /**
   * @param {Job} job
   * @returns {(file: string) => boolean} whether a file is an input
   */
  filterFor(job) {
    if (job.packsCheckout === true) return () => true
    const { onlyInputs } = job
    if (onlyInputs !== undefined) return (file) => onlyInputs.test(file)
    const code = new Set(this.entriesOf(job))
    for (const file of code) for (const next of this.#referencesOf(file).code) code.add(next)
    const found = [...code].map((file) => this.#referencesOf(file))
    if (found.length === 0 || found.some(({ readsAnyFile }) => readsAnyFile)) return () => true
    const readsAnyPage = found.some((references) => references.readsAnyPage)
    const pages = new Set(found.flatMap((references) => references.pages))
    const named = new Set(found.flatMap((references) => references.products))
    return (file) => {
      const product = productOf(file)
      if (product !== undefined && !named.has(product)) return false
      if (testFile.test(file)) return code.has(file)
      return !pageFile.test(file) || readsAnyPage || pages.has(path.basename(file))
    }
  }

  /**
   * @param {Job} job
   * @returns {string[]} the files of test code that it starts
   */
  entriesOf({ command, testCode }) {
    if (testCode !== undefined) {
      const isOwn = (/** @type {string} */ file) => testCode.some((each) => file.startsWith(each))
      return [...this.#files].filter((file) => codeFile.test(file) && isOwn(file))
    }
    return command.flatMap((word) => this.#sourceOf(word)).filter((file) => /\btest\//.test(file))
  }

  /**
   * @param {string} file
   * @returns {References}
   */
  #referencesOf(file) {
    const references = this.#references.get(file) ?? this.#scan(file)
    this.#references.set(file, references)
    return references
  }

  /**
   * @param {string} file
   * @returns {References}
   */
  #scan(file) {
    const text = readFileSync(path.join(this.#root, file), 'utf8').replaceAll(commentLine, '')
    const paths = text.match(/[\w./-]+\.([cm]?js|sh)\b/g) ?? []
    const bases = [path.dirname(file), path.dirname(compiledPathOf(file)), '.', 'scripts']
    const named = products.filter((name) => productOf(file) === name || text.includes(name))
    return {
      code: paths
        .flatMap((name) => bases.flatMap((base) => this.#sourceOf(path.join(base, name))))
        .filter((source) => !engineSource.test(source)),
      pages: text.match(/[\w-]+\.md\b/g) ?? [],
      products: /\bservices\b(?!\/c)/.test(text) && named.length === 0 ? products : named,
      readsAnyPage: /[^\w-]\.md\b/.test(text),
      readsAnyFile: /^import .*\bprojectFiles\b/m.test(text),
    }
  }

  /**
   * @param {string} file a source, or what the compiler makes of one
   * @returns {string[]} the source; none if the checkout has no such file
   */
  #sourceOf(file) {
    const source = file.replace(/(^|\/)dist\//, '$1')
    return [source, source.replace(/\.js$/, '.ts')].filter((each) => this.#files.has(each))
  }
}

/**
 * @param {string} file
 * @returns {string | undefined}
 */
export function productOf(file) {
  return products.find((name) => file.startsWith(`src/services/${name}/`))
}

/**
 * @param {string} file
 * @returns {string} where it is when it runs, since its relative paths begin there
 */
function compiledPathOf(file) {
  return file.replace(/^(src\/services\/\w+\/|examples\/\w+\/)?/, '$1dist/')
}
