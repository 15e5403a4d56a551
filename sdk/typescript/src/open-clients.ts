/**
 * Lets a process exit after its executor has stopped, even if it still has open broker clients. The clients stay usable
 * for cleanup code, and keep the process alive only while the program waits for a message from the broker.
 */

/** A client that is connected, or reconnects. */
export interface OpenClient {
  unref(): void;
  /**
   * Whether the program waits for a message that the broker pushes. Requests do not count, because their timers keep
   * the process alive anyway.
   */
  isAwaited(): boolean;
}

const CHECK_INTERVAL_MS = 100;

/** The open clients of this process. Each client adds and removes itself. */
export const openClients: Set<OpenClient> = new Set();

/** Lets the process exit despite the clients that are open now, unless the program awaits a push from one of them. */
export function unrefOpenClients(): void {
  for (const client of openClients) client.unref();
  process.off('beforeExit', stayWhileAwaited).on('beforeExit', stayWhileAwaited);
}

function stayWhileAwaited(): void {
  if ([...openClients].some((client) => client.isAwaited())) setTimeout(stayWhileAwaited, CHECK_INTERVAL_MS);
}
