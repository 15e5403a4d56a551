/**
 * Copies what a handler writes to `process.stdout` and `process.stderr`, as `console.log` does, into its job's output.
 * The streams still get everything. The async context tells concurrent jobs apart.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { OutputStream } from './output-queue.js';

export type OutputSink = (stream: OutputStream, bytes: Uint8Array) => void;

const sinks = new AsyncLocalStorage<OutputSink | undefined>();
let isInstalled = false;

/** Runs `work`, and copies what it prints to `sink`. Without a sink nothing is copied, even inside a handler. */
export function printingTo<T>(sink: OutputSink | undefined, work: () => T): T {
  if (sink !== undefined && !isInstalled) install();
  return isInstalled ? sinks.run(sink, work) : work();
}

function install(): void {
  isInstalled = true;
  for (const name of ['stdout', 'stderr'] as const) {
    const stream = process[name];
    const write = stream.write;
    stream.write = (chunk: string | Uint8Array, ...rest: unknown[]): boolean => {
      const isWritten: boolean = Reflect.apply(write, stream, [chunk, ...rest]);
      const encoding = typeof rest[0] === 'string' && Buffer.isEncoding(rest[0]) ? rest[0] : undefined;
      sinks.getStore()?.(name, typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk);
      return isWritten;
    };
  }
}
