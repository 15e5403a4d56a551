/**
 * Runs the `reelhost` command that a key press in `top` stands for. As a child process, the command behaves exactly as
 * if typed, cannot write to the screen, and finishes even if `top` quits first.
 */
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { COMMAND_FILE } from '../command-file.js';
import type { PathOptions } from '../config/paths.js';
import type { Message } from './panel.js';

const MAX_OUTPUT_CHARS = 65_536;

/** Resolves with what the command printed. Never rejects. */
export function runCommand(name: string, args: readonly string[], { socket, stateDir }: PathOptions): Promise<Message> {
  const pathFlags = socket ? [`--socket=${socket}`] : [];
  if (stateDir && existsSync(stateDir)) pathFlags.push(`--state-dir=${stateDir}`);
  const child = spawn(process.execPath, [COMMAND_FILE, '--no-color', name, ...pathFlags, ...args], {
    // A missing state directory goes only into the variable, because with `--state-dir`, `pause` would create it. It
    // may be missing here if the host runs in a container.
    env: stateDir ? { ...process.env, REELHOST_STATE_DIR: stateDir } : process.env,
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  });
  let text = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream?.setEncoding('utf8').on('data', (more: string) => {
      if (text.length < MAX_OUTPUT_CHARS) text += more;
    });
  }
  return new Promise((resolve) => {
    child.once('error', ({ message }) => resolve({ text: `cannot run reelhost ${name}: ${message}`, kind: 'error' }));
    child.once('close', (code, signal) => {
      const ended = `reelhost ${name} ended with ${signal ?? `exit code ${code}`}`;
      resolve({ text: text.trim() || ended, kind: code === 0 ? 'result' : 'error' });
    });
  });
}
