/**
 * Real pipes for a program's output. Node gives children sockets, on which Linux cannot open `/dev/stdout` and
 * `/dev/stderr`, as many scripts and tools do. Node has no `pipe(2)`, so these are FIFOs that are unlinked at once.
 */
import { closeSync, constants, openSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** A process that escaped the tree may keep a pipe open. */
const DRAIN_MS = 1_500;

export interface OutputPipe {
  /** The write end, for the program. */
  readonly descriptor: number;
  /** Call it when the program has ended. Resolves when its output is read. */
  close(): Promise<void>;
}

type Reader = (chunk: Buffer) => void;

/** One pipe for each reader. None where sockets will do, or where FIFOs cannot be made. */
export async function openPipes(readers: readonly Reader[], warn: (problem: string) => void): Promise<OutputPipe[]> {
  if (process.platform !== 'linux') return [];
  const pipes: OutputPipe[] = [];
  let folder: string | undefined;
  try {
    folder = await mkdtemp(join(tmpdir(), 'reelhost-pipes-'));
    const env = { PATH: `/usr/bin:/bin:${process.env['PATH'] ?? ''}` };
    const { execa } = await import('execa');
    await execa('mkfifo', Object.keys(readers), { cwd: folder, env, extendEnv: false, cleanup: false });
    for (const [at, reader] of readers.entries()) pipes.push(openPipe(join(folder, String(at)), reader));
    return pipes;
  } catch (error) {
    warn(`the program cannot open /dev/stdout or /dev/stderr by name: ${(error as Error).message}`);
    await Promise.all(pipes.map((pipe) => pipe.close()));
    return [];
  } finally {
    if (folder !== undefined) await rm(folder, { recursive: true, force: true });
  }
}

function openPipe(path: string, reader: Reader): OutputPipe {
  const fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  const descriptor = openSync(path, constants.O_WRONLY);
  const stream = new Socket({ fd, readable: true, writable: false }).on('data', reader);
  const closed = new Promise((resolve) => stream.once('close', resolve).on('error', resolve));
  return {
    descriptor,
    async close(): Promise<void> {
      closeSync(descriptor);
      // After a stall timers fire before reads, so allow one more read.
      const deadline = setTimeout(() => setImmediate(() => stream.destroy()), DRAIN_MS);
      await closed;
      clearTimeout(deadline);
    },
  };
}
