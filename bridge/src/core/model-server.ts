/**
 * Declares the effects and events of the owner's model server. An effect names a path, but never an address or a
 * header. A `reason` is the bridge's own text, and quotes nothing that the server sent.
 */

/**
 * A command for the model server. `call` is a request's number, which the request's events repeat. A request emits no
 * more events once it has ended, failed or been aborted.
 */
export type ModelEffect =
  | { readonly kind: 'listModels' }
  | { readonly kind: 'unloadModel'; readonly timeoutMs: number }
  | {
      readonly kind: 'callModel';
      readonly call: number;
      readonly path: string;
      /** The JSON text to POST, or null for a GET. */
      readonly body: string | null;
      readonly isStream: boolean;
    }
  | { readonly kind: 'pauseCall' | 'resumeCall' | 'abortCall'; readonly call: number };

export const UNKNOWN_SERVER = 'openai-compatible';

/** Whether an HTTP status means that the API key is wrong or missing. */
export function rejectsKey(status: number): boolean {
  return status === 401 || status === 403;
}

export type ModelList = { readonly serverKind: string; readonly models: readonly string[] };

export type ModelEvent =
  | ({ readonly kind: 'modelsListed' } & ModelList)
  | { readonly kind: 'listingFailed'; readonly reason: string; readonly isKeyRejected: boolean }
  | { readonly kind: 'modelUnloaded'; readonly problem: string | null }
  | {
      readonly kind: 'callAnswered';
      readonly call: number;
      readonly status: number;
      readonly contentType: string | null;
      /** The size that the server announces. */
      readonly bytes: number | null;
    }
  /** `text` holds only whole characters. Bytes that are not UTF-8 become U+FFFD. */
  | { readonly kind: 'callContinued'; readonly call: number; readonly text: string }
  | { readonly kind: 'callEnded'; readonly call: number }
  | { readonly kind: 'callFailed'; readonly call: number; readonly reason: string };
