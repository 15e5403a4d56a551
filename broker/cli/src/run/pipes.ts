/** Connects the standard input and output of `reelhost run` to the job's ffmpeg, through private Unix sockets. */
import { once } from 'node:events';
import { createReadStream, createWriteStream, mkdtempSync, realpathSync, rmSync, statSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { isStdin, jobFile, type LocalPipes, openOrders } from '@reelhost/daemon/encodes/local-run';
import { processMark } from '@reelhost/daemon/platform/processes';
import { CommandError, ExitCode } from '../exit-codes.js';
import { printNotice } from '../terminal/terminal.js';
import { operandsOf, streamsOf } from './streams.js';

/** The sockets of one job. */
export interface Pipes {
  readonly order: LocalPipes | undefined;
  /**
   * Call this after the job's end. It resolves when all of ffmpeg's output is written, with false if the executor never
   * connected to send it.
   */
  drained(): Promise<boolean>;
  /**
   * Withholds the end of standard input from `interrupt` on, until the returned function is called. Ctrl-C also ends the
   * program that feeds the pipe, and ffmpeg must not take that for a complete input before the cancel reaches it.
   */
  holdEndAfter(interrupt: AbortSignal): () => void;
  close(): void;
}

/**
 * Matches the name of a file descriptor above 2, such as the `/dev/fd/63` that a shell passes for `<(…)`. In the
 * executor's process, that name would refer to a different file.
 */
const DESCRIPTOR = /^(?:\/dev\/fd\/|\/proc\/self\/fd\/|pipe:)(?:[3-9]|\d{2,4})$/;
/** The maximum length of the folder for the sockets, because a socket's whole path may have only 103 bytes on macOS. */
const MAX_SOCKET_FOLDER_BYTES = 80;
const WAITING_AFTER_MS = 30_000;
const WAITING =
  'note: still queued. Jobs that pipe into each other must run at once: start fewer, or raise "concurrency"';

/** @throws CommandError usage if the command uses a stream or descriptor that cannot be connected to the job */
export function refuseLostStreams(
  argv: readonly string[],
  flags: { detach?: boolean; json?: boolean; step?: string },
): void {
  const refuse = (message: string): never => {
    throw new CommandError(ExitCode.usage, message);
  };
  const { stdin, stdout } = streamsOf(argv);
  if (flags.detach && (stdin || stdout))
    refuse(`a detached job has no standard ${stdin ? 'input' : 'output'}; name a file, or leave out --detach`);
  const isStep = flags.step !== undefined;
  if (isStep && (stdin || stdout))
    refuse(
      `a step cannot record the standard ${stdin ? 'input' : 'output'} of ffmpeg; name a file, or leave out --step`,
    );
  if (flags.json && stdout) refuse('ffmpeg and --json both need standard output; name a file, or leave out --json');
  for (const { name, isInput, format } of operandsOf(argv)) {
    if (DESCRIPTOR.test(name) && (isStep || !(isInput && format === 'concat' && name.startsWith('/'))))
      refuse(`a job cannot use ${name} of your shell; name a file, or use "-" with a pipe`);
    // Refuse the output `/dev/stdout` or `fd:` if standard output is redirected to a file. ffmpeg would have to seek in
    // that file to complete the header, but the job writes to a socket, which cannot seek.
    if (!isInput && format !== undefined && /^(?:\/dev\/stdout|fd:)$/.test(name) && fileBehind('/dev/stdout'))
      refuse(`${name} is redirected to a file; name that file, or use "-"`);
  }
}

/**
 * Copies each concat list that comes from a pipe to a file, and returns `argv` with the paths of the copies. The files
 * that a list names must be known before ffmpeg starts.
 */
export async function savePipedLists(argv: readonly string[], stateDir: string, jobId: string): Promise<string[]> {
  const saved = [...argv];
  for (const { at, name, isInput, format } of operandsOf(argv)) {
    if (!isInput || format !== 'concat' || !(isStdin(name) || DESCRIPTOR.test(name))) continue;
    openOrders(stateDir);
    const copy = jobFile(stateDir, jobId, `${at}.list`);
    await pipeline(isStdin(name) ? process.stdin : createReadStream(name), createWriteStream(copy, { mode: 0o600 }));
    saved[at] = copy;
  }
  return saved;
}

/**
 * Opens a socket for each standard stream that the command uses, to which the executor connects. This process reads its
 * standard input only if the command uses it.
 */
export async function openPipes(argv: readonly string[], stateDir: string, brokerSocket: string): Promise<Pipes> {
  const uses = streamsOf(argv);
  if (!uses.stdin && !uses.stdout)
    return { order: undefined, drained: async () => true, holdEndAfter: () => () => undefined, close: () => undefined };
  // Use the system's temporary folder only if no other path is short enough, because a host that runs as a service may
  // see a different temporary folder.
  const fits = (path: string): boolean => Buffer.byteLength(path) <= MAX_SOCKET_FOLDER_BYTES;
  const folder = mkdtempSync(join([openOrders(stateDir), dirname(brokerSocket)].find(fits) ?? tmpdir(), 'pipes-'));
  const closers = [(): unknown => rmSync(folder, { recursive: true, force: true })];
  const close = (): void => {
    for (const closer of closers.splice(0).reverse()) closer();
  };
  process.once('exit', close);
  const waiting = setTimeout(() => printNotice(WAITING), WAITING_AFTER_MS).unref();
  const listen = async (name: string, use: (socket: Socket) => void): Promise<string> => {
    const server = createServer((socket) => {
      server.close();
      clearTimeout(waiting);
      closers.push(() => socket.destroy());
      // Ignore socket errors, because ffmpeg may exit before it has read all of its input.
      use(socket.on('error', () => undefined));
    });
    closers.push(() => server.close());
    await once(server.listen(join(folder, name)), 'listening');
    return join(folder, name);
  };
  let received: Promise<unknown> | undefined;
  let held = (): Promise<void> | undefined => undefined;
  const holdEndAfter = (interrupt: AbortSignal): (() => void) => {
    let release = (): void => undefined;
    const released = new Promise<void>((resolve) => {
      release = resolve;
    });
    held = () => (interrupt.aborted ? released : undefined);
    return release;
  };
  const send = (socket: Socket): void => {
    closers.push(() => process.stdin.destroy());
    process.stdin.pipe(socket, { end: false });
    // Wait one turn of the event loop, because the signal may arrive together with the end.
    process.stdin.once(
      'end',
      () =>
        void nextTurn()
          .then(() => held())
          .then(() => socket.end()),
    );
  };
  const receive = (socket: Socket): void => {
    received = new Promise((resolve) => socket.once('close', resolve));
    socket.pipe(process.stdout, { end: false });
  };
  const order: LocalPipes = {
    pid: process.pid,
    mark: processMark(process.pid),
    ...(uses.stdin && { stdin: await listen('in', send), stdinFile: fileBehind('/dev/stdin') }),
    ...(uses.stdout && { stdout: await listen('out', receive) }),
  };
  const drained = async (): Promise<boolean> => {
    // Wait one turn of the event loop, because a short job's connection may arrive together with its outcome.
    await nextTurn();
    await received;
    await new Promise((resolve) => process.stdout.write('', resolve));
    return !uses.stdout || received !== undefined;
  };
  return { order, drained, holdEndAfter, close };
}

/** Returns the regular file to which a stream is redirected, if the system reveals it. */
function fileBehind(stream: string): string | undefined {
  try {
    const path = realpathSync(stream);
    return statSync(path).isFile() && !path.startsWith('/dev/fd/') ? path : undefined;
  } catch {
    return undefined;
  }
}
