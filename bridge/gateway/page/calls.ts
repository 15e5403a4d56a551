/** What the page asks of its gateway. All addresses are relative, so a proxy may put the page anywhere. */
import type { Fleet } from '../src/core/fleet.ts';

/** The fleet as the page has it. `trouble`: why it is not up to date. */
export type Seen = Fleet & { readonly at: number; readonly trouble: string | null };

/** The gateway refused. The message is for people. */
export class Refused extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

/** Sends a change. @throws {Refused} */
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

/** Whom the news go to. `lost`: the connection is gone since then, and will be tried again. */
export interface Listener {
  readonly news: (change: Partial<Seen> & Pick<Seen, 'at'>) => void;
  readonly lost: (since: number) => void;
  readonly loggedOut: () => void;
}

const AGAIN_MS = 2_000;
/** The gateway says something every 15 s. Who hears nothing for longer has no connection, whatever the browser thinks. */
const SILENT_MS = 30_000;

/** Follows the fleet until the returned function is called. */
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
    // A browser does not tell why it got no events.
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
