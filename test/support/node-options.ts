/** Adds variables to an environment. `NODE_OPTIONS` is appended to the inherited value, where the others replace it. */
export function withVariables(
  inherited: NodeJS.ProcessEnv,
  added: Readonly<Record<string, string>> = {},
): NodeJS.ProcessEnv {
  const options = [inherited['NODE_OPTIONS'], added['NODE_OPTIONS']].filter(Boolean)
  return {
    ...inherited,
    ...added,
    ...(options.length > 0 && { NODE_OPTIONS: options.join(' ') }),
  }
}
