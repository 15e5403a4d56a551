/**
 * Runs our shell scripts as `runScript` does, but keeps each shell alive briefly for reuse. Forking Node takes longer
 * than flushing a quick job's files, whereas forking the shell costs almost nothing. A shell serves one call at a time,
 * so a hung mount still blocks only its caller. A script must be safe to run twice, because it is run again if a reused
 * shell dies without replying.
 */
import { type ChildProcessByStdio, spawn } from 'node:child_process';
import type { Socket } from 'node:net';
import type { Readable, Writable } from 'node:stream';
import { runScript } from '@reelhost/daemon/platform/fixed-script';
import { systemPath } from '@reelhost/daemon/platform/system-folders';
import { kill } from './marker.js';

type ScriptEnd = Awaited<ReturnType<typeof runScript>>;

const IDLE_MS = 1_000;
/** A longer request runs in a new shell, which is faster, because a pooled shell reads byte by byte. */
const MAX_REQUEST_CHARACTERS = 4_096;

/**
 * Wraps a script in a request loop. A request is the number of arguments, and then each argument on a line. The reply
 * is the script's standard error, NUL and its exit code.
 */
function serving(script: string): string {
  return `while IFS= read -r count; do
  set --
  while [ "$#" -lt "$count" ]; do IFS= read -r argument || exit; set -- "$@" "$argument"; done
  (${script}
  ) </dev/null
  printf '\\000%s\\n' "$?" >&2
done`;
}

export class ScriptPool {
  readonly #idle = new Set<Shell>();

  /** @param idleMs how long an unused shell is kept */
  constructor(private readonly idleMs: number = IDLE_MS) {}

  readonly run: typeof runScript = async (script, args, signal) => {
    const request = `${[args.length, ...args].join('\n')}\n`;
    if (request.length > MAX_REQUEST_CHARACTERS || args.some((argument) => /[\n\0]/.test(argument)))
      return runScript(script, args, signal);
    signal?.throwIfAborted();
    const kept = [...this.#idle].find((each) => each.script === script && each.isAlive);
    const shell = kept ?? new Shell(script);
    this.#idle.delete(shell);
    clearTimeout(shell.idleTimer);
    const end = await shell.ask(request, signal);
    // A pooled shell may have been killed while it was idle, so run the script again in a new one.
    if (end.exitCode === null && kept !== undefined) return runScript(script, args, signal);
    this.#idle.add(shell);
    shell.idleTimer = setTimeout(() => {
      this.#idle.delete(shell);
      shell.close();
    }, this.idleMs).unref();
    return end;
  };
}

class Shell {
  isAlive = true;
  idleTimer: NodeJS.Timeout | undefined;
  readonly #child: ChildProcessByStdio<Writable, null, Readable>;
  #reply = '';
  #caller: { resolve(end: ScriptEnd): void; reject(error: unknown): void } | undefined;

  constructor(readonly script: string) {
    const env = { PATH: systemPath(), LC_ALL: 'C' };
    // The shell gets a process group of its own, so that an abort reaches the script's processes too.
    this.#child = spawn('/bin/sh', ['-c', serving(script), 'sh'], {
      cwd: '/',
      env,
      stdio: ['pipe', 'ignore', 'pipe'],
      detached: true,
    });
    this.#child.on('error', (error) => this.#caller?.reject(error));
    this.#child.on('exit', () => {
      this.isAlive = false;
    });
    // Report no exit code if the shell ends without a reply, because its own exit code says nothing about the script.
    this.#child.on('close', () => this.#caller?.resolve({ exitCode: null, stderr: this.#reply.trim() }));
    // Ignore errors on the shell's input. The streams are missing if no descriptors were free, in which case the child
    // emits `error`.
    this.#child.stdin?.on('error', () => undefined);
    this.#child.stderr?.setEncoding('utf8').on('data', (text: string) => this.#received(text));
  }

  /** Runs the script once. @throws the reason of `signal`, or the error that kept the shell from starting */
  async ask(request: string, signal: AbortSignal | undefined): Promise<ScriptEnd> {
    const abort = (): void => {
      if (this.#child.pid !== undefined) kill(-this.#child.pid, 'SIGKILL');
      this.close();
      this.#caller?.reject(signal?.reason);
    };
    signal?.addEventListener('abort', abort, { once: true });
    this.#holdProcess('ref');
    try {
      return await new Promise<ScriptEnd>((resolve, reject) => {
        this.#caller = { resolve, reject };
        this.#reply = '';
        this.#child.stdin?.write(request);
      });
    } finally {
      signal?.removeEventListener('abort', abort);
      this.#holdProcess('unref');
    }
  }

  /** Closes the shell's standard input, which makes the shell exit. The input also closes if this process dies. */
  close(): void {
    this.#child.stdin?.destroy();
    this.#child.stderr?.destroy();
  }

  #received(text: string): void {
    this.#reply += text;
    const [stderr = '', exitCode] = this.#reply.split('\0');
    if (exitCode?.endsWith('\n')) this.#caller?.resolve({ exitCode: Number(exitCode), stderr: stderr.trim() });
  }

  #holdProcess(how: 'ref' | 'unref'): void {
    for (const handle of [this.#child, this.#child.stdin as Socket, this.#child.stderr as Socket]) handle?.[how]();
  }
}
