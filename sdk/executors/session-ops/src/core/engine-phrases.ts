/**
 * Lists the phrases that ReelBolt's engine searches for in our error messages (upstream commit 655af9d2). It chooses
 * its next step by them, so they are part of the wire format. Build such a message from this table, never from a
 * literal.
 */
export const ENGINE_PHRASES = {
  /** The engine reports a bad upload, not a fault of the platform. */
  refusedContent: 'not on whitelist',
  /** The engine reports a lost artifact. */
  missingObject: 'the object store answered 404',
  /** The engine renders again with one browser tab. */
  outOfMemory: 'out of memory',
  /** The engine tells its agent to check the layout with stills. */
  commandUnavailable: 'not allowed',
  /** The engine tells its agent which commands exist. */
  refusedCommand: 'command not allowed',
} as const;
