/**
 * Runs `sync -f` from a small shell that stays for the next job: a fork of Node costs several times as much as the flush
 * of an idle disk. The shell never sees a name of the user's, only the path of a descriptor in /proc.
 */
import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { closeSync, constants, openSync } from 'node:fs';
import type { Readable, Writable } from 'node:stream';
import { isProcOurs } from '@reelhost/session-ops/process/marker';

/** Answers each path with what `sync` says, and a line `=EXIT_CODE`. It exits if it cannot try. */
const SCRIPT = 'command -v sync >/dev/null && while read -r p && [ -r "$p" ]; do sync -f "$p" 2>&1; echo "=$?"; done';
const LINGER_MS = 2_000;

interface Shell {
  readonly process: ChildProcessByStdio<Writable, Readable, null>;
  /** Gets undefined when the shell has ended. */
  onOutput?: ((text: string | undefined) => void) | undefined;
  linger?: NodeJS.Timeout;
}

export class SyncShells {
  /** Each flush has a shell to itself, so that a slow disk holds up no job on another. */
  readonly #idle = new Set<Shell>();
  readonly #isUsable = process.platform === 'linux' && isProcOurs();

  /** Flushes the file system of a folder. False: it could not try. @throws Error if the disk fails */
  readonly flush = async (folder: string): Promise<boolean> => {
    if (!this.#isUsable) return false;
    const descriptor = openSync(folder, constants.O_RDONLY | constants.O_DIRECTORY);
    const path = `/proc/${process.pid}/fd/${descriptor}`;
    const answer = await this.#ask(path).finally(() => closeSync(descriptor));
    if (answer === undefined || answer.endsWith('=0\n')) return answer !== undefined;
    throw new Error(answer.replace(/=(\d+)\n$/, '').replaceAll(path, () => folder) || 'sync was killed');
  };

  async #ask(path: string): Promise<string | undefined> {
    const [shell = this.#start()] = this.#idle;
    this.#idle.delete(shell);
    clearTimeout(shell.linger);
    const answer = await new Promise<string | undefined>((resolve) => {
      let said = '';
      shell.onOutput = (text) => {
        said += text;
        if (text === undefined) resolve(undefined);
        else if (/^=\d+\n/m.test(said)) resolve(said);
      };
      shell.process.stdin?.write(`${path}\n`);
    });
    if (answer === undefined) return undefined;
    this.#idle.add(shell);
    shell.linger = setTimeout(() => {
      this.#idle.delete(shell);
      shell.process.stdin.end();
    }, LINGER_MS);
    return answer;
  }

  #start(): Shell {
    const env = { PATH: `/usr/bin:/bin:${process.env['PATH'] ?? ''}` };
    const shell: Shell = {
      process: spawn('/bin/sh', ['-c', SCRIPT], { cwd: '/', env, stdio: ['pipe', 'pipe', 'ignore'] }),
    };
    const ended = (): void => {
      this.#idle.delete(shell);
      shell.onOutput?.(undefined);
    };
    const { stdin, stdout } = shell.process.on('error', ended).on('close', ended);
    // Both are missing if no descriptor was left for them.
    stdin?.on('error', () => undefined);
    stdout?.setEncoding('utf8').on('data', (text: string) => shell.onOutput?.(text));
    return shell;
  }
}
