// Reads what the entries of the package export, and the types that those exports refer to.

import ts from 'typescript'

/**
 * @typedef {object} Entry
 * @property {string} name
 * @property {string} page
 * @property {string} declarations
 * @property {string} introduction
 * @property {Map<string, import('./examples.mjs').Example>} main The exports that come first, by name.
 */

/**
 * @typedef {object} Item A class, function, constant or type, described on one page.
 * @property {string} name
 * @property {string} page
 * @property {ts.Declaration[]} declarations Several for overloads.
 * @property {ts.Node[]} members Its public properties and methods.
 * @property {boolean} isView Whether it is a `Pick` of an internal class, and is shown as an interface.
 * @property {'value' | 'type' | 'none'} exported
 * @property {Set<Item>} uses The types in its signatures.
 */

export class PublicApi {
  /** @type {Map<ts.Symbol, Item>} */
  #items = new Map()
  /** @type {Map<Entry, Map<string, Item>>} */
  #exports = new Map()
  #checker
  #ownPages

  /** @param {Entry[]} entries @param {Map<string, string>} ownPages by name, for exports that are not on the page of their entry */
  constructor(entries, ownPages) {
    this.#ownPages = ownPages
    this.entries = entries
    // Only names are resolved, so the standard library is not needed.
    const program = ts.createProgram(
      entries.map(({ declarations }) => declarations),
      { module: ts.ModuleKind.NodeNext, noLib: true, types: [] },
    )
    this.#checker = program.getTypeChecker()
    for (const entry of entries) this.#readExports(entry, program.getSourceFile(entry.declarations))
    // The loop also visits the items that it adds.
    for (const item of this.#items.values()) this.#readItem(item)
  }

  /** @param {Entry} entry @returns {Map<string, Item>} by exported name */
  exportsOf(entry) {
    return this.#exports.get(entry)
  }

  /** @param {{ page: string }} entry @returns {Item[]} */
  itemsOn({ page }) {
    return [...this.#items.values()].filter((item) => item.page === page)
  }

  #readExports(entry, file) {
    if (file === undefined) throw new Error(`${entry.declarations} is missing: run npm run build`)
    const exports = new Map()
    for (const alias of this.#checker.getExportsOfModule(this.#checker.getSymbolAtLocation(file))) {
      const isType = alias.declarations.some(ts.isTypeOnlyImportOrExportDeclaration)
      const symbol = this.#resolve(alias)
      const item = this.#add(symbol, alias.name, this.#ownPages.get(alias.name) ?? entry.page)
      const isRepublished = symbol !== this.#followImport(alias)
      if (item.exported !== 'value') item.exported = isType || isRepublished ? 'type' : 'value'
      exports.set(alias.name, item)
    }
    this.#exports.set(entry, exports)
  }

  #add(symbol, name, page) {
    if (!this.#items.has(symbol)) {
      const { declarations } = symbol
      this.#items.set(symbol, { name, page, declarations, exported: 'none', uses: new Set() })
    }
    return this.#items.get(symbol)
  }

  #followImport(symbol) {
    return symbol.flags & ts.SymbolFlags.Alias ? this.#checker.getAliasedSymbol(symbol) : symbol
  }

  /** Follows imports, and an alias that only republishes a class of its own name, as `Partition` does. */
  #resolve(symbol) {
    const target = this.#followImport(symbol)
    const type = target.declarations?.find(ts.isTypeAliasDeclaration)?.type
    if (type === undefined || !ts.isTypeReferenceNode(type)) return target
    const named = this.#checker.getSymbolAtLocation(type.typeName)
    const original = named && this.#followImport(named)
    return original?.name === target.name ? original : target
  }

  #readItem(item) {
    const picked = this.#pickedMembers(item.declarations[0])
    item.isView = picked !== null
    item.members = (picked ?? item.declarations.flatMap(({ members }) => members ?? [])).filter(
      (member) => isPublic(item, member),
    )
    for (const node of item.isView ? item.members : item.declarations) this.#readUses(item, node)
  }

  /** The members of `type View = Pick<Class, Names>`; null for any other declaration. */
  #pickedMembers(declaration) {
    const { type } = declaration
    if (!ts.isTypeAliasDeclaration(declaration) || type.typeName?.getText() !== 'Pick') return null
    const [source, keys] = type.typeArguments
    const named = source.typeName && this.#checker.getSymbolAtLocation(source.typeName)
    const members = named && this.#resolve(named).declarations?.find(ts.isClassDeclaration)?.members
    if (members === undefined) return null
    const union = this.#checker.getTypeFromTypeNode(keys)
    const names = (union.types ?? [union]).map(({ value }) => value)
    return members.filter(({ name }) => names.includes(name?.getText()))
  }

  #readUses(item, node) {
    if (!isPublic(item, node)) return
    const name = ts.isTypeReferenceNode(node)
      ? node.typeName
      : ts.isExpressionWithTypeArguments(node) && node.expression
    const named = name && this.#checker.getSymbolAtLocation(name)
    const symbol = named && this.#resolve(named)
    if (symbol && symbol.declarations?.some(isOwnType)) {
      const used = this.#add(symbol, symbol.name, item.page)
      if (used !== item) item.uses.add(used)
    }
    ts.forEachChild(node, (child) => this.#readUses(item, child))
  }
}

/** False for private and internal members, and for constructors and static members of classes that cannot be imported. */
function isPublic(item, node) {
  if (!ts.isClassElement(node) && !ts.isTypeElement(node)) return true
  if (node.name !== undefined && ts.isPrivateIdentifier(node.name)) return false
  if (ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'internal')) return false
  const flags = ts.getCombinedModifierFlags(node)
  if (flags & ts.ModifierFlags.NonPublicAccessibilityModifier) return false
  const needsClass = ts.isConstructorDeclaration(node) || flags & ts.ModifierFlags.Static
  return !needsClass || item.exported === 'value'
}

const isOwnType = (node) =>
  (ts.isClassDeclaration(node) ||
    ts.isInterfaceDeclaration(node) ||
    ts.isTypeAliasDeclaration(node)) &&
  !node.getSourceFile().fileName.includes('/node_modules/')
