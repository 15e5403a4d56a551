/**
 * Sends the dashboard's requests to its gateway. All URLs are relative, so a proxy may serve the dashboard at any path.
 */
import type { Dashboard } from '../src/core/dashboard.ts';
import { DATABASE_TROUBLE } from '../src/core/fleet.ts';

/** The fleet's status as last received. `trouble` says why it is out of date, or is null. */
export type Seen = Dashboard & { readonly at: number; readonly trouble: string | null };

/** A request was refused, or got no response (status 0). The message is meant for display. */
export class Refused extends Error {
  constructor(
    readonly status: number,
    message: string,
    readonly code?: string,
  ) {
    super(message);
  }

  /** Whether the gateway or its database was unavailable. A proxy answers 502 or 504 for an unavailable gateway. */
  get isOutage(): boolean {
    return [0, 502, 503, 504].includes(this.status);
  }

  /** Whether we or a proxy have stopped waiting. A stalled gateway still carries the request out when it wakes. */
  get isTimeout(): boolean {
    return this.status === 504 || this.code === 'TimeoutError';
  }
}

/** Sends a request that changes something at the gateway. @throws {Refused} */
export async function change(method: 'POST' | 'PUT' | 'DELETE', path: string, body?: object): Promise<void> {
  await call(path, { method, ...(body === undefined ? {} : { body: JSON.stringify(body) }) });
}

/** Calls the API, and returns its reply. @throws {Refused} */
export async function read<T>(path: string, method: 'GET' | 'DELETE' = 'GET'): Promise<T> {
  return (await (await call(`api/${path}`, { method })).json()) as T;
}

/** Checks the login. Returns the error, or undefined if the login holds. */
export async function checkLogin(): Promise<Refused | undefined> {
  return await call('session').then(
    () => undefined,
    (error: Refused) => error,
  );
}

const LOGGED_OUT = 'loggedout';

/** Calls `listener` whenever a request finds that the login has ended. Returns a function that unsubscribes. */
export function onLoggedOut(listener: () => void): () => void {
  addEventListener(LOGGED_OUT, listener);
  return () => removeEventListener(LOGGED_OUT, listener);
}

async function call(path: string, init: RequestInit = {}): Promise<Response> {
  const signal = AbortSignal.timeout(SILENT_MS);
  const response = await fetch(`page/${path}`, { ...init, signal }).catch(({ name }: Error) => {
    throw new Refused(0, 'the gateway does not answer', name);
  });
  if (response.ok) return response;
  const { message, error } = (await response.json().catch(() => ({}))) as { message?: string; error?: string };
  if (error === 'logged_out') dispatchEvent(new Event(LOGGED_OUT));
  throw new Refused(response.status, message ?? `the reply has the status ${response.status}`, error);
}

/**
 * Receives the live updates. `lost` is called with the time of the last event when the connection fails, before a
 * retry.
 */
export interface Listener {
  readonly news: (change: Partial<Seen>) => void;
  readonly lost: (since: number) => void;
}

const AGAIN_MS = 2_000;
/** After this much silence the connection counts as lost, because a healthy gateway sends an event every 15 s. */
const SILENT_MS = 30_000;

/** Subscribes to the fleet's live updates, and returns a function that ends the subscription. */
export function follow(find: string, most: number, { news, lost }: Listener): () => void {
  let source: EventSource | undefined;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let isOver = false;
  const address = `page/events?${new URLSearchParams({ find, most: String(most) })}`;
  let heardAt = Date.now();
  const watch = setInterval(() => {
    if (source?.readyState === EventSource.CLOSED || Date.now() - heardAt <= SILENT_MS) return;
    lost(heardAt);
    void again();
  }, AGAIN_MS);
  const open = (): void => {
    source = new EventSource(address);
    source.onmessage = ({ data }) => {
      heardAt = Date.now();
      news(JSON.parse(data));
    };
    source.addEventListener('over', () => {
      source?.close();
      dispatchEvent(new Event(LOGGED_OUT));
    });
    source.onerror = again;
  };
  const again = async (): Promise<void> => {
    source?.close();
    // Check the login, because `EventSource` does not report why it failed.
    const error = await checkLogin();
    if (isOver) return;
    if (error?.code === 'database_unavailable') {
      heardAt = Date.now();
      news({ trouble: DATABASE_TROUBLE });
    } else lost(heardAt);
    timer = setTimeout(open, AGAIN_MS);
  };
  open();
  return () => {
    isOver = true;
    source?.close();
    clearTimeout(timer);
    clearInterval(watch);
  };
}
