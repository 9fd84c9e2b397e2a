import { causes } from './causes.js'

/** What helps against a cause: the advice of a model if one is configured and answers, else that of the rules. */
export default async ({ content }, ctx) => {
  const advice = ctx.env.MODEL_URL
    ? await askModel(content, ctx).catch((error) => ctx.log(error.message))
    : undefined
  return (
    advice ??
    causes.find(({ cause }) => cause === content?.cause)?.advice ??
    `search the documentation of ${content?.program || 'the program'} for this line`
  )
}

async function askModel({ program, sample }, ctx) {
  const content = `${program} logged the line below. Say in one sentence what an operator should do.\n\n${sample}`
  const response = await ctx.fetch(ctx.env.MODEL_URL, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: { model: ctx.env.MODEL, messages: [{ role: 'user', content }] },
    // The rules answer at once when the model is down.
    retry: false,
  })
  if (!response.ok) throw new Error(`the model answered ${response.status}`)
  return (await response.json()).choices[0].message.content.trim().slice(0, 500)
}
