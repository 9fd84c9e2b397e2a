/** A key of a `createPartition` request whose caller only sends calls to the partition. It need not wait for a replica on its own node
 *  that has no room to open, whereas a program may go on to use that replica. */
export const forCalls = Symbol('forCalls')

export interface ForCalls {
  readonly [forCalls]?: true
}
