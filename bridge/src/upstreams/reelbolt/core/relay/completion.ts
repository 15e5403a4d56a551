/**
 * Tells a whole chat completion from a cut-off one. When its runner crashes, Ollama ends the HTTP body cleanly, and only
 * the missing `finish_reason` and `[DONE]` show it.
 */
import { isJsonObject } from '@reelhost/reelbolt-protocol';

type Choice = { readonly index?: unknown; readonly finish_reason?: unknown };

export class Completion {
  /** A stream's unfinished line, or the whole of a JSON body. */
  #pending = '';
  #isDone = false;
  #hasError = false;
  /** By the index of each choice that has begun. */
  readonly #isFinished = new Map<unknown, boolean>();

  private constructor(private readonly isStream: boolean) {}

  /** Null for a response whose format has no end that could be checked. */
  static of(contentType: string | null, wantsStream: boolean): Completion | null {
    if (/^application\/json/i.test(contentType ?? '')) return new Completion(false);
    return wantsStream || /^text\/event-stream/i.test(contentType ?? '') ? new Completion(true) : null;
  }

  add(text: string): void {
    const [first = '', ...rest] = this.isStream ? text.split(/[\r\n]/) : [text];
    this.#pending += first;
    for (const line of rest) {
      this.#readLine(this.#pending);
      this.#pending = line;
    }
  }

  /** Call it at the end of the body. Null if the answer is whole. */
  fault(): string | null {
    if (!this.isStream) {
      const body = objectOf(this.#pending);
      if (body === null) return 'its answer is incomplete JSON';
      return choicesOf(body).some((choice) => choice.finish_reason === null) ? 'its answer has no finish_reason' : null;
    }
    this.#readLine(this.#pending);
    if (this.#hasError) return 'its stream reports an error';
    const choices = [...this.#isFinished.values()];
    const isWhole = this.#isDone || (choices.length > 0 && !choices.includes(false));
    return isWhole ? null : 'its stream ended without finish_reason or [DONE]';
  }

  #readLine(line: string): void {
    if (!line.startsWith('data:')) return;
    const data = line.slice('data:'.length).trim();
    this.#isDone ||= data === '[DONE]';
    const event = data.startsWith('{') ? objectOf(data) : null;
    if (event === null) return;
    this.#hasError ||= Boolean(event['error']);
    for (const { index = 0, finish_reason: reason } of choicesOf(event)) {
      this.#isFinished.set(index, this.#isFinished.get(index) === true || Boolean(reason));
    }
  }
}

function objectOf(text: string): Readonly<Record<string, unknown>> | null {
  try {
    const value: unknown = JSON.parse(text);
    return isJsonObject(value) ? value : null;
  } catch {
    return null;
  }
}

function choicesOf({ choices }: Readonly<Record<string, unknown>>): Choice[] {
  return Array.isArray(choices) ? choices.filter(isJsonObject) : [];
}
