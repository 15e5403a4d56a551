/**
 * Detects a truncated answer of the model. When Ollama's model process crashes, the HTTP body still ends cleanly, and
 * only the missing `finish_reason` and `[DONE]` reveal the crash.
 */
import { isJsonObject } from '@reelhost/reelbolt-protocol';

type Choice = { readonly index?: unknown; readonly finish_reason?: unknown };

/** The values of `finish_reason` with which vLLM ends a failed answer. It still sends `[DONE]` afterwards. */
const FAILED: readonly unknown[] = ['abort', 'error'];

export class Completion {
  /**
   * The format of the response body. It is detected from the first non-blank character, because a server's content type
   * may be wrong or missing.
   */
  #format: 'json' | 'stream' | 'other' | null = null;
  /** A stream's unfinished line, or the whole of a JSON body. */
  #pending = '';
  #isDone = false;
  #hasError = false;
  /** Whether each entry of the response's `choices` has had a `finish_reason`, by its `index`. */
  readonly #isFinished = new Map<unknown, boolean>();

  /** `isKnown` is true if the request or the content type says that the body is JSON or an event stream. */
  private constructor(private readonly isKnown: boolean) {}

  static of(contentType: string | null, wantsStream: boolean): Completion {
    return new Completion(wantsStream || /^(application\/json|text\/event-stream)/i.test(contentType ?? ''));
  }

  add(text: string): void {
    if (this.#format === null && /\S/.test(text)) {
      this.#format = /^\s*[[{]/.test(text) ? 'json' : this.isKnown ? 'stream' : 'other';
    }
    if (this.#format === 'json') this.#pending += text;
    if (this.#format !== 'stream') return;
    const [first = '', ...rest] = text.split(/[\r\n]/);
    this.#pending += first;
    for (const line of rest) {
      this.#readLine(this.#pending);
      this.#pending = line;
    }
  }

  /** After the body has ended, returns why it is incomplete. Null if it is whole, or its format cannot be checked. */
  fault(): string | null {
    if (this.#format === 'json') return jsonFault(this.#pending);
    if (!this.isKnown) return null;
    if (this.#format === null) return 'its answer is empty';
    this.#readLine(this.#pending);
    if (this.#hasError) return 'its stream reports an error';
    const choices = [...this.#isFinished.values()];
    const isWhole = this.#isDone || (choices.length > 0 && !choices.includes(false));
    return isWhole ? null : 'its stream ended without finish_reason or [DONE]';
  }

  #readLine(line: string): void {
    // Older releases of llama.cpp report an error in a field of its own.
    this.#hasError ||= line.startsWith('error:');
    if (!line.startsWith('data:')) return;
    const data = line.slice('data:'.length).trim();
    this.#isDone ||= data === '[DONE]';
    const event = data.startsWith('{') ? parse(data) : undefined;
    if (!isJsonObject(event)) return;
    this.#hasError ||= Boolean(event['error']);
    for (const { index = 0, finish_reason: reason } of choicesOf(event)) {
      this.#hasError ||= FAILED.includes(reason);
      this.#isFinished.set(index, this.#isFinished.get(index) === true || Boolean(reason));
    }
  }
}

function jsonFault(text: string): string | null {
  const body = parse(text);
  if (body === undefined) return 'its answer is incomplete JSON';
  const choices = isJsonObject(body) ? choicesOf(body) : [];
  const isCut = choices.some(({ finish_reason: reason }) => reason === null || FAILED.includes(reason));
  return isCut ? 'its answer is unfinished' : null;
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

function choicesOf({ choices }: Readonly<Record<string, unknown>>): Choice[] {
  return Array.isArray(choices) ? choices.filter(isJsonObject) : [];
}
