/**
 * Provides real pipes for a program's output. Node gives a child sockets instead, and then `/dev/stdout` and
 * `/dev/stderr`, which many scripts and tools use, cannot be opened on Linux. macOS has no such problem.
 *
 * Node has no `pipe(2)`, so the pipes are FIFOs that are unlinked at once. Creating a FIFO means running `mkfifo`, so
 * the FIFOs are pooled, and later jobs reopen them through /proc.
 */
import { execFile } from 'node:child_process';
import { closeSync, constants, openSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { systemPath } from '@reelhost/daemon/platform/system-folders';
import { socketPair } from './socket-pair.js';

/**
 * How long to wait for a pipe to close after the program has ended. The wait is limited, because a process that has
 * escaped the job's process tree may keep the pipe open.
 */
const DRAIN_MS = 1_500;
const WAIT_POLL_MS = 10;
/** Linux's flag for a descriptor that only names a file. It is neither a reader nor a writer of the FIFO. */
const O_PATH = 0o10000000;

export interface OutputPipe {
  /** The write end, for the program. */
  readonly descriptor: number | Socket;
  /** Call it after the program has ended. Resolves to true once all output is read, or false if the pipe stays open. */
  close(): Promise<boolean>;
}

type Reader = (chunk: Buffer) => void;
/** While this function returns true, the pipe is not read, so the program blocks once the pipe is full. */
type MustWait = (() => boolean) | undefined;

export class PipePool {
  /** The O_PATH descriptors of the pooled FIFOs that have no reader or writer, and so can be reused. */
  readonly #free: number[] = [];

  /**
   * Opens one pipe for each reader. A single reader receives both streams. An empty result means that the caller must
   * use Node's own two sockets.
   */
  async open(readers: readonly Reader[], warn: (problem: string) => void, mustWait?: MustWait): Promise<OutputPipe[]> {
    const fifos = process.platform === 'linux' ? await this.#openFifos(readers, warn, mustWait) : [];
    const [reader] = readers;
    if (fifos.length > 0 || reader === undefined || readers.length > 1) return fifos;
    try {
      return [await sharedSocket(reader, mustWait)];
    } catch (error) {
      warn(`standard output and error may be out of order: ${(error as Error).message}`);
      return [];
    }
  }

  async #openFifos(
    readers: readonly Reader[],
    warn: (problem: string) => void,
    mustWait: MustWait,
  ): Promise<OutputPipe[]> {
    const pipes: OutputPipe[] = [];
    try {
      while (this.#free.length < readers.length) this.#free.push(...(await makeFifos(readers.length)));
      for (const reader of readers) pipes.push(this.#connect(this.#free.pop() as number, reader, mustWait));
      return pipes;
    } catch (error) {
      warn(`the program cannot open /dev/stdout or /dev/stderr by name: ${(error as Error).message}`);
      await Promise.all(pipes.map((pipe) => pipe.close()));
      return [];
    }
  }

  #connect(fifo: number, reader: Reader, mustWait: MustWait): OutputPipe {
    const [fd, descriptor] = openEnds(fifo);
    const drain = readInto(new Socket({ fd, readable: true, writable: false }), reader, mustWait);
    return {
      descriptor,
      close: async (): Promise<boolean> => {
        closeSync(descriptor);
        const isRead = await drain();
        // Reuse the FIFO only if it has no writer left, because a remaining writer would write into the next job's
        // output.
        if (isRead) this.#free.push(fifo);
        else closeSync(fifo);
        return isRead;
      },
    };
  }
}

async function sharedSocket(reader: Reader, mustWait: MustWait): Promise<OutputPipe> {
  const [ours, theirs] = await socketPair();
  const drain = readInto(ours, reader, mustWait);
  return {
    descriptor: theirs.on('error', () => undefined),
    close(): Promise<boolean> {
      theirs.destroy();
      return drain();
    },
  };
}

/**
 * Feeds the stream to `reader`. The returned function waits up to DRAIN_MS for the stream to end, and returns whether
 * it did.
 */
function readInto(stream: Socket, reader: Reader, mustWait: MustWait): () => Promise<boolean> {
  let hasEnded = false;
  const pace = (): void => {
    if (hasEnded || mustWait?.() !== true) return void stream.resume();
    stream.pause();
    setTimeout(pace, WAIT_POLL_MS);
  };
  stream.on('data', reader).on('data', pace);
  const closed = new Promise((resolve) => stream.once('close', resolve).on('error', resolve));
  return async () => {
    hasEnded = true;
    stream.resume();
    // Allow one more read before giving up, because after a stall of this process, timers fire before pending reads.
    const deadline = setTimeout(() => setImmediate(() => stream.destroy()), DRAIN_MS);
    await closed;
    clearTimeout(deadline);
    return stream.readableEnded;
  };
}

async function makeFifos(count: number): Promise<number[]> {
  const folder = await mkdtemp(join(tmpdir(), 'reelhost-pipes-'));
  try {
    const names = Array.from({ length: count }, (_, at) => String(at));
    const env = { PATH: systemPath() };
    // Avoid execa, because its modules would make every later fork of this process slower.
    await promisify(execFile)('mkfifo', ['-m', '600', ...names], { cwd: folder, env });
    return names.map((name) => openSync(join(folder, name), O_PATH));
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

/**
 * Opens both ends of a pooled FIFO. On failure it closes `fifo` too, so that it is never reused, because an earlier
 * job's program may have changed its permissions.
 */
function openEnds(fifo: number): [read: number, write: number] {
  const opened = [fifo];
  try {
    const read = openSync(`/proc/self/fd/${fifo}`, constants.O_RDONLY | constants.O_NONBLOCK);
    opened.push(read);
    return [read, openSync(`/proc/self/fd/${fifo}`, constants.O_WRONLY)];
  } catch (error) {
    for (const descriptor of opened) closeSync(descriptor);
    throw error;
  }
}
