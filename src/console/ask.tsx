/** What a node answered, or why it did not. */
export type Answer<Value> = { readonly value: Value } | { readonly refusal: string }

/** Asks the node about a product's page. It never rejects. */
export const askPage = <Value,>(
  path: string,
  parameters: Record<string, string>,
  signal: AbortSignal | null = null,
): Promise<Answer<Value>> => ask(`pages/${path}`, parameters, signal)

/** Reads a route below `/v1`. It never rejects. */
export async function ask<Value>(
  path: string,
  parameters: Record<string, string>,
  signal: AbortSignal | null = null,
): Promise<Answer<Value>> {
  try {
    const answer = await fetch(`clustor/v1/${path}?${new URLSearchParams(parameters)}`, {
      signal,
    })
    const body: unknown = await answer.json()
    if (answer.ok) return { value: body as Value }
    return { refusal: (body as { error: { message: string } }).error.message }
  } catch {
    return { refusal: 'The node does not answer.' }
  }
}
