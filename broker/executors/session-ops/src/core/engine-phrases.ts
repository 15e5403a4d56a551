/**
 * Lists the phrases that ReelBolt's engine searches for in our error messages (upstream commit 655af9d2). It chooses
 * its next step by them, so they are part of the wire format. Build such a message from this table, never from a
 * literal.
 */
export const ENGINE_PHRASES = {
  /** On this phrase, ReelBolt's engine reports a bad upload instead of a fault of the platform. */
  refusedContent: 'not on whitelist',
  /** On this phrase, ReelBolt's engine reports a lost artifact. */
  missingObject: 'the object store answered 404',
  /** On this phrase, ReelBolt's engine renders again with one browser tab. */
  outOfMemory: 'out of memory',
  /** On this phrase, ReelBolt's engine tells its agent to check the layout with still images. */
  commandUnavailable: 'not allowed',
  /** On this phrase, ReelBolt's engine tells its agent which commands exist. */
  refusedCommand: 'command not allowed',
} as const;
