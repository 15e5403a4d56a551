/** Makes the model relay's requests to the owner's model server. Their bodies are neither interpreted nor logged. */
import type { IncomingMessage } from 'node:http';
import { StringDecoder } from 'node:string_decoder';
import type { ModelEffect, ModelEvent } from '../core/model-server.js';
import { listModels } from './model-list.js';
import { KeyError, type ModelRequest, reasonOf, requestModel } from './model-request.js';
import type { ModelTarget } from './model-target.js';
import { runUnload } from './model-unload.js';

type Call = { readonly abort: AbortController; response: IncomingMessage | null };

export class ModelServer {
  readonly #calls = new Map<number, Call>();
  #listing: AbortController | null = null;
  readonly #stopped = new AbortController();

  constructor(
    private readonly target: ModelTarget,
    private readonly emit: (event: ModelEvent) => void,
  ) {}

  perform(effect: ModelEffect): void {
    switch (effect.kind) {
      case 'listModels':
        return this.#list();
      case 'unloadModel':
        return void runUnload(this.target.unload ?? [], effect.timeoutMs, this.#stopped.signal).then((problem) =>
          this.emit({ kind: 'modelUnloaded', problem }),
        );
      case 'callModel':
        return this.#call(effect.call, effect);
      case 'pauseCall':
        return void this.#calls.get(effect.call)?.response?.pause();
      case 'resumeCall':
        return void this.#calls.get(effect.call)?.response?.resume();
      case 'abortCall':
        return this.#abort(effect.call);
    }
  }

  stop(): void {
    this.#stopped.abort();
    this.#listing?.abort();
    for (const call of this.#calls.keys()) this.#abort(call);
  }

  #list(): void {
    this.#listing = new AbortController();
    listModels(this.target, this.#listing).then(
      (list) => this.emit({ kind: 'modelsListed', ...list }),
      (error: unknown) =>
        this.emit({ kind: 'listingFailed', reason: reasonOf(error), isKeyRejected: error instanceof KeyError }),
    );
  }

  #call(call: number, request: ModelRequest): void {
    const own: Call = { abort: new AbortController(), response: null };
    this.#calls.set(call, own);
    const finish = (event: ModelEvent): void => {
      if (this.#calls.delete(call)) this.emit(event);
    };
    const fail = (error: unknown): void => finish({ kind: 'callFailed', call, reason: reasonOf(error) });
    requestModel(this.target, request, own.abort.signal).then((response) => {
      own.response = response;
      const decoder = new StringDecoder('utf8');
      const pass = (text: string): void => {
        if (text !== '' && this.#calls.has(call)) this.emit({ kind: 'callContinued', call, text });
      };
      response.on('data', (chunk: Buffer) => pass(decoder.write(chunk)));
      response.on('error', fail);
      response.on('end', () => {
        pass(decoder.end());
        finish({ kind: 'callEnded', call });
      });
      const { statusCode: status = 0, headers } = response;
      const { 'content-type': contentType = null, 'content-length': length } = headers;
      const bytes = length === undefined ? null : Number(length);
      if (this.#calls.has(call)) this.emit({ kind: 'callAnswered', call, status, contentType, bytes });
    }, fail);
  }

  #abort(call: number): void {
    const own = this.#calls.get(call);
    this.#calls.delete(call);
    own?.abort.abort();
  }
}
