/** The command on a real terminal: what a person sees, and what happens when the window is closed. */
import { type ChildProcessWithoutNullStreams, spawn, spawnSync } from 'node:child_process';
import { appendFileSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { hasPython, WINDOW } from '../../tests/window.js';

const REELHOST = fileURLToPath(new URL('../../bin/reelhost.js', import.meta.url));

let dir: string;
let window: ChildProcessWithoutNullStreams;
let shown: string;

let rows = 24;

function open(...command: string[]): void {
  window = spawn('python3', ['-c', WINDOW, ...command], {
    env: { PATH: process.env['PATH'], HOME: dir, TERM: 'xterm', ROWS: `${rows}` },
    cwd: dir,
  });
  shown = '';
  window.stdout.setEncoding('utf8').on('data', (text: string) => {
    shown += text;
  });
}

async function close(): Promise<number | null> {
  const ended = new Promise<number | null>((resolve) => window.once('close', resolve));
  window.stdin.end();
  return ended;
}

const upStatus = (): { pid: number } | undefined =>
  existsSync(join(dir, 'state/up.status.json'))
    ? (JSON.parse(readFileSync(join(dir, 'state/up.status.json'), 'utf8')) as { pid: number })
    : undefined;
const brokerIsReady = (): Promise<void> =>
  vi.waitFor(() => expect(existsSync(join(dir, 'run/b.sock'))).toBe(true), { timeout: 20_000 });

beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'rh-tty-'));
  mkdirSync(join(dir, 'run'));
  writeFileSync(join(dir, 'up.toml'), `state_dir = "state"\nsocket = ${JSON.stringify(join(dir, 'run/b.sock'))}\n`);
});
afterEach(async () => {
  const pid = upStatus()?.pid;
  if (pid !== undefined) process.kill(pid, 'SIGTERM');
  await vi.waitFor(() => expect(upStatus()).toBeUndefined(), { timeout: 20_000 });
  window.kill();
  rmSync(dir, { recursive: true, force: true });
});

describe.skipIf(!hasPython)('`up` on a terminal', () => {
  it('shows sentences, and the output of an executor without its control characters', async () => {
    const print = 'console.log("\\u001b]0;title\\u0007hello\\u009b2J\\u202e"); setInterval(() => {}, 1000)';
    const command = JSON.stringify([process.execPath, '-e', print]);
    appendFileSync(join(dir, 'up.toml'), `[[executor]]\nname = "mine"\ncommand = ${command}\n`);
    open(process.execPath, REELHOST, 'up', '--config', 'up.toml');
    for (const text of [' the broker is ready\r\n', 'hello'])
      await vi.waitFor(() => expect(shown).toContain(text), { timeout: 20_000 });
    window.stdin.write('\u0003');
    await vi.waitFor(() => expect(shown).toContain(' stopped\r\n'), { timeout: 20_000 });
    expect(shown).toContain(' executor mine: ]0;titlehello2J\r\n');
    expect(shown).not.toContain('"event"');
  });
});

describe.skipIf(!hasPython)('`setup` on a terminal', () => {
  it('shows the public key and asks for the id of the device', async () => {
    open(process.execPath, REELHOST, 'setup', 'wss://runner.example.com/v1/connect', '--config', 'new/config.toml');
    await vi.waitFor(() => expect(shown).toContain('device id: '), { timeout: 30_000 });
    expect(shown).toMatch(/public key {2}[\w-]{43}\r\n/);
    window.stdin.write('my-laptop\r');
    await vi.waitFor(() => expect(shown).toContain('wrote '), { timeout: 30_000 });
    expect(readFileSync(join(dir, 'new/config.toml'), 'utf8')).toContain('device_id = "my-laptop"');
  });
});

describe.skipIf(!hasPython)('`status --watch` on a terminal', () => {
  it.each([
    ['q', 'q'],
    ['Ctrl-C', '\u0003'],
  ])('redraws a screen of its own with as many lines as fit; %s puts the old screen back', async (_key, quit) => {
    rows = 3;
    open(process.execPath, REELHOST, 'status', '--watch', '--state-dir', 'state', '--socket', join(dir, 'run/b.sock'));
    rows = 24;
    await vi.waitFor(() => expect(shown.split('\u001b[H')).toHaveLength(4), { timeout: 20_000 });
    window.stdin.write(quit);
    await vi.waitFor(() => expect(shown).toContain('\u001b[?1049l'), { timeout: 20_000 });
    const [before, first = ''] = shown.split('\u001b[H');
    expect(before).toContain('\u001b[?1049h');
    expect(first).toMatch(/^reelhost is .*not running/);
    expect(first.split('\n')).toHaveLength(3);
  });
});

describe.skipIf(!hasPython)('closing the terminal', () => {
  it('stops `up` gracefully, with exit code 0', async () => {
    open(process.execPath, REELHOST, 'up', '--config', 'up.toml');
    await brokerIsReady();
    expect(await close(), shown).toBe(0);
    expect(existsSync(join(dir, 'run/b.sock'))).toBe(false);
  });

  it('stops a daemon that runs alone gracefully, with exit code 0', async () => {
    open(process.execPath, REELHOST, 'broker', '--state-dir', 'state', '--socket', join(dir, 'run/b.sock'));
    await brokerIsReady();
    expect(await close(), shown).toBe(0);
    expect(existsSync(join(dir, 'run/b.sock'))).toBe(false);
  });

  it('leaves alone what was started with nohup', async () => {
    open('bash', '--norc', '-i');
    window.stdin.write(`nohup ${process.execPath} ${REELHOST} up --config up.toml &\n`);
    await brokerIsReady();
    await close();
    // Takes longer than a signal.
    spawnSync(process.execPath, [REELHOST, 'status', '--state-dir', 'state'], { cwd: dir });
    expect(readFileSync(join(dir, 'nohup.out'), 'utf8')).not.toContain('up.stop');
    expect(existsSync(join(dir, 'run/b.sock'))).toBe(true);
  });
});
