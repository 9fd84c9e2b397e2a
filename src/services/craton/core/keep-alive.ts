/** A feed sends a comment this often. Proxies end connections that are silent for long, and clients take them for a frozen node. */
export const keepAliveMs = 15_000
