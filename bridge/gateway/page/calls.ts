/**
 * Sends the dashboard's requests to its gateway. All URLs are relative, so a proxy may serve the dashboard at any path.
 */
import type { Fleet } from '../src/core/fleet.ts';

/** The fleet's status as last received. `trouble` says why it is out of date, or is null. */
export type Seen = Fleet & { readonly at: number; readonly trouble: string | null };

/** A request was refused, or got no response (status 0). The message is meant for display. */
export class Refused extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

/** Sends a request that changes something at the gateway. @throws {Refused} */
export async function change(method: 'POST' | 'PUT' | 'DELETE', path: string, body?: object): Promise<void> {
  await call(path, { method, ...(body === undefined ? {} : { body: JSON.stringify(body) }) });
}

/** Reads from the API. @throws {Refused} */
export async function read<T>(path: string): Promise<T> {
  return (await (await call(`api/${path}`, { signal: AbortSignal.timeout(SILENT_MS) })).json()) as T;
}

async function call(path: string, init: RequestInit): Promise<Response> {
  const response = await fetch(`page/${path}`, init).catch(() => {
    throw new Refused(0, 'The gateway does not answer.');
  });
  if (response.ok) return response;
  const { message } = (await response.json().catch(() => ({}))) as { message?: string };
  throw new Refused(response.status, message ?? `The gateway replied ${response.status}.`);
}

/**
 * Receives the live updates. `lost` is called with the time of the last event when the connection fails, before a
 * retry.
 */
export interface Listener {
  readonly news: (change: Partial<Seen> & Pick<Seen, 'at'>) => void;
  readonly lost: (since: number) => void;
  readonly loggedOut: () => void;
}

const AGAIN_MS = 2_000;
/** After this much silence the connection counts as lost, because a healthy gateway sends an event every 15 s. */
const SILENT_MS = 30_000;

/** Subscribes to the fleet's live updates, and returns a function that ends the subscription. */
export function follow(find: string, most: number, { news, lost, loggedOut }: Listener): () => void {
  let source: EventSource | undefined;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let isOver = false;
  const address = `page/events?${new URLSearchParams({ find, most: String(most) })}`;
  let heardAt = Date.now();
  const watch = setInterval(() => {
    if (source?.readyState !== EventSource.CLOSED && Date.now() - heardAt > SILENT_MS) void again();
  }, AGAIN_MS);
  const open = (): void => {
    source = new EventSource(address);
    source.onmessage = ({ data }) => {
      heardAt = Date.now();
      news(JSON.parse(data));
    };
    source.addEventListener('over', () => {
      source?.close();
      loggedOut();
    });
    source.onerror = again;
  };
  const again = async (): Promise<void> => {
    source?.close();
    lost(heardAt);
    // Check whether the user is still logged in, because `EventSource` does not report why it failed.
    const status = await fetch('page/session', { signal: AbortSignal.timeout(SILENT_MS) }).then(
      (response) => response.status,
      () => 0,
    );
    if (isOver) return;
    if (status === 401) return loggedOut();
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
