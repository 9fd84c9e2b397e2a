import path from 'node:path'
import ts from 'typescript'

import type { Build } from './build.js'

/** Members of types that have no exported name are listed down to this depth: `Client.keyValue().put` is 2. */
const depthMax = 2
/** Generic types that stand for what they hold. */
const containers = /^(Promise|Array|ReadonlyArray|Async(Generator|Iterable)|Iterable)$/

/** The public API of a build, read from its declaration files. A line is an entry point and a path in it:
 *  `clustor value Node` and `clustor type NodeOptions` are exports, `clustor Node.close` is a member,
 *  `clustor typeof:Node.open` a static one, `()` stands for a result and `(0)` for the first argument. */
export class Api {
  readonly #root: string
  readonly #checker: ts.TypeChecker
  /** Entry point → name → symbol. */
  readonly #exports = new Map<string, Map<string, ts.Symbol>>()

  constructor(build: Build) {
    const entries = build.packages.flatMap(({ folder, manifest }) =>
      Object.entries(manifest.exports).flatMap(([name, target]) =>
        typeof target === 'string'
          ? []
          : { name: path.posix.join(manifest.name, name), file: path.join(folder, target.types) },
      ),
    )
    const program = ts.createProgram(
      entries.map(({ file }) => file),
      { module: ts.ModuleKind.NodeNext, target: ts.ScriptTarget.ESNext, strict: true, types: [] },
    )
    this.#root = build.root
    this.#checker = program.getTypeChecker()
    for (const { name, file } of entries) {
      const module = this.#checker.getSymbolAtLocation(program.getSourceFile(file)!)!
      const symbols = this.#checker.getExportsOfModule(module)
      this.#exports.set(name, new Map(symbols.map((symbol) => [symbol.name, symbol])))
    }
  }

  list(): string[] {
    const roots = [...this.#exports].flatMap(([entry, symbols]) =>
      [...symbols.keys()].flatMap((name) => [name, `typeof:${name}`].map((at) => ({ entry, at }))),
    )
    const named = new Set(roots.flatMap(({ entry, at }) => this.#rootTypes(entry, at)))
    const members = roots.flatMap(({ entry, at }) =>
      this.#rootTypes(entry, at).flatMap((type) => this.#walk(type, `${entry} ${at}`, 0, named)),
    )
    const exported = [...this.#exports].flatMap(([entry, symbols]) =>
      [...symbols].flatMap(([name, symbol]) =>
        this.#kindsOf(symbol).map((kind) => `${entry} ${kind} ${name}`),
      ),
    )
    return [...new Set([...exported, ...members])].sort()
  }

  /** Whether a line of another build's list holds in this build. */
  has(line: string): boolean {
    const [entry = '', second = '', name] = line.split(' ')
    if (name !== undefined) {
      const symbol = this.#exports.get(entry)?.get(name)
      return symbol !== undefined && this.#kindsOf(symbol).includes(second)
    }
    const [root = '', ...steps] = second.split(/(?=[.(])/)
    const found = steps.reduce(
      (types, step) => types.flatMap((type) => this.#follow(type, step)),
      this.#rootTypes(entry, root),
    )
    return found.length > 0
  }

  #walk(type: ts.Type, at: string, depth: number, named: ReadonlySet<ts.Type>): string[] {
    if (depth >= depthMax) return []
    return this.#stepsOf(type).flatMap((step) => {
      const isMember = step.startsWith('.')
      const below = this.#follow(type, step)
        .filter((each) => !named.has(each) && each !== type)
        .flatMap((each) => this.#walk(each, at + step, isMember ? depth + 1 : depth, named))
      return isMember ? [at + step, ...below] : below
    })
  }

  #stepsOf(type: ts.Type): string[] {
    const members = type.getProperties().filter((symbol) => this.#isPublic(symbol))
    const calls = type
      .getCallSignatures()
      .flatMap(({ parameters }) => ['()', ...parameters.map((_, at) => `(${at})`)])
    return [...members.map(({ name }) => `.${name}`), ...new Set(calls)]
  }

  #follow(type: ts.Type, step: string): ts.Type[] {
    const ofSymbol = (symbol: ts.Symbol | undefined): ts.Type[] =>
      symbol === undefined ? [] : this.#unwrap(this.#checker.getTypeOfSymbol(symbol))
    if (step.startsWith('.')) {
      const member = type.getProperty(step.slice(1))
      return member !== undefined && this.#isPublic(member) ? ofSymbol(member) : []
    }
    return type
      .getCallSignatures()
      .flatMap((signature) =>
        step === '()'
          ? this.#unwrap(signature.getReturnType())
          : ofSymbol(signature.parameters[Number(step.slice(1, -1))]),
      )
  }

  #unwrap(type: ts.Type): ts.Type[] {
    if (type.isUnion()) return type.types.flatMap((each) => this.#unwrap(each))
    if (!containers.test(type.getSymbol()?.name ?? '')) return [type]
    const [held] = this.#checker.getTypeArguments(type as ts.TypeReference)
    return held === undefined ? [type] : this.#unwrap(held)
  }

  #rootTypes(entry: string, root: string): ts.Type[] {
    const symbol = this.#exports.get(entry)?.get(root.replace('typeof:', ''))
    const kind = root.startsWith('typeof:') ? 'value' : 'type'
    if (symbol === undefined || !this.#kindsOf(symbol).includes(kind)) return []
    const target = this.#targetOf(symbol)
    return this.#unwrap(
      kind === 'value'
        ? this.#checker.getTypeOfSymbol(target)
        : this.#checker.getDeclaredTypeOfSymbol(target),
    )
  }

  #kindsOf(symbol: ts.Symbol): string[] {
    const { flags } = this.#targetOf(symbol)
    const isTypeOnly = symbol.declarations?.some(ts.isTypeOnlyImportOrExportDeclaration) ?? false
    return [
      ...((flags & ts.SymbolFlags.Type) === 0 ? [] : ['type']),
      ...((flags & ts.SymbolFlags.Value) === 0 || isTypeOnly ? [] : ['value']),
    ]
  }

  #targetOf(symbol: ts.Symbol): ts.Symbol {
    const isAlias = (symbol.flags & ts.SymbolFlags.Alias) !== 0
    return isAlias ? this.#checker.getAliasedSymbol(symbol) : symbol
  }

  /** A member that the build itself declares, and that is not private. */
  #isPublic({ name, declarations = [] }: ts.Symbol): boolean {
    const hidden = ts.ModifierFlags.Private | ts.ModifierFlags.Protected
    const isOwn = (declaration: ts.Declaration): boolean => {
      const file = path.relative(this.#root, declaration.getSourceFile().fileName)
      return /^(dist|src)\//.test(file) && (ts.getCombinedModifierFlags(declaration) & hidden) === 0
    }
    return /^[\w-]+$/.test(name) && declarations.some(isOwn)
  }
}
