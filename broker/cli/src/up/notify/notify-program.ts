/** Runs the command of `[notify]` once, without a shell and within its time limit. */
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { redactLine } from '@reelhost/sdk';

const MAX_ERROR_CHARS = 200;

/** Runs the command, and resolves with why it failed, if it did. `stop` kills it early. Never rejects. */
export function runNotifyProgram(
  [program = '', ...args]: readonly string[],
  timeoutMs: number,
  stop: AbortSignal,
): Promise<string | undefined> {
  return new Promise<string | undefined>((resolve) => {
    // Start the command in a process group of its own, so that a timeout ends its children too.
    const child = spawn(program, args, {
      env: desktopEnvironment(),
      detached: true,
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    let said = '';
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      said = (said + text).slice(0, 10 * MAX_ERROR_CHARS);
    });
    const end = (failure: string | undefined): void => {
      clearTimeout(timer);
      stop.removeEventListener('abort', kill);
      child.stderr.destroy();
      child.unref();
      resolve(failure);
    };
    const kill = (): void => {
      try {
        if (child.pid !== undefined) process.kill(-child.pid, 'SIGKILL');
      } catch {
        // The process group has just ended.
      }
      end(`${program} was killed, because ${stop.aborted ? 'the host stopped' : 'it ran longer than timeout_sec'}`);
    };
    const timer = setTimeout(kill, timeoutMs);
    stop.addEventListener('abort', kill);
    child.once('error', ({ code, message }: NodeJS.ErrnoException) =>
      end(code === 'ENOENT' ? `${program} was not found` : message),
    );
    // Wait for `exit` instead of `close`, because a process that the command leaves behind may keep the pipe open.
    child.once('exit', (code, signal) =>
      setImmediate(() => {
        const [line = ''] = redactLine(said.trim()).split('\n');
        const why = line === '' ? '' : `: ${line.slice(0, MAX_ERROR_CHARS)}`;
        end(code === 0 ? undefined : `${program} ended with ${signal ?? `exit code ${code}`}${why}`);
      }),
    );
  }).catch((error: Error) => error.message);
}

/** Adds the standard address of the desktop's D-Bus, which a host lacks if cron or ssh has started it. */
function desktopEnvironment(): NodeJS.ProcessEnv {
  const bus = `${process.env['XDG_RUNTIME_DIR'] || `/run/user/${process.getuid?.()}`}/bus`;
  return { ...(existsSync(bus) && { DBUS_SESSION_BUS_ADDRESS: `unix:path=${bus}` }), ...process.env };
}
