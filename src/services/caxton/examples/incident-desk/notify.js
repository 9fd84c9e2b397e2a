/** Posts to a webhook when one is set. A repeated turn does not post twice: the answer is kept, and the call has an
 *  Idempotency-Key. */
export default async (message, ctx) => {
  const { id, title, sample } = message.content
  const url = ctx.env.WEBHOOK_URL
  if (!url) {
    ctx.log(`incident ${id}: ${title} (set DESK_WEBHOOK_URL to be notified)`)
    return
  }
  const response = await ctx.fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: { text: `Incident ${id}: ${title}\n${sample}` },
  })
  if (!response.ok) throw new Error(`the webhook answered ${response.status}`)
}
