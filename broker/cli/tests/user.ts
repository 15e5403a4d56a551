/** Acts as a user with a folder and a host of their own. Commands run asynchronously, so tests can overlap. */
import { spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { until } from '@reelhost/fixtures/harness';

const REELHOST = fileURLToPath(new URL('../bin/reelhost.js', import.meta.url));
const PASSED = ['NODE_OPTIONS', 'REELHOST_FFMPEG', 'REELHOST_FFPROBE'];

export class User {
  readonly dir = realpathSync(mkdtempSync(join(tmpdir(), 'rh-user-')));
  readonly env = {
    ...Object.fromEntries(PASSED.map((name) => [name, process.env[name]])),
    PATH: `${this.dir}/bin:${process.env['PATH']}`,
    HOME: this.dir,
    REELHOST_HOME: join(this.dir, 'home'),
  };
  readonly #started = [];

  constructor(config?: string) {
    this.write('bin/reelhost', `#!/bin/sh\nexec '${process.execPath}' '${REELHOST}' "$@"\n`, 0o700);
    if (config !== undefined) this.write('home/config/config.toml', config);
  }

  write(name: string, content: string | Buffer = '', mode = 0o600) {
    mkdirSync(join(this.dir, name, '..'), { recursive: true, mode: 0o700 });
    writeFileSync(join(this.dir, name), content, { mode });
  }

  spawn(program: string, ...args: string[]) {
    const child = spawn(program, args, { cwd: this.dir, env: this.env });
    const seen = { out: '', err: '' };
    child.stdout.setEncoding('utf8').on('data', (text) => {
      seen.out += text;
    });
    child.stderr.setEncoding('utf8').on('data', (text) => {
      seen.err += text;
    });
    const ended = new Promise<{ code: number | null; out: string; err: string }>((resolve) => {
      child.once('close', (code) => resolve({ code, ...seen }));
    });
    const says = (text: string) =>
      until(() => seen.err.includes(text), { timeoutMs: 90_000 }).catch(() => {
        throw new Error(`no "${text}" in: ${seen.err}`);
      });
    this.#started.push({ child, ended });
    return { child, ended, says };
  }

  start(...args: string[]) {
    return this.spawn(process.execPath, REELHOST, ...args);
  }

  run(...args: string[]) {
    return this.start(...args).ended;
  }

  /** Runs a command and returns its standard output. @throws if the command fails */
  async ok(...args: string[]) {
    const { code, out, err } = await this.run(...args);
    if (code !== 0) throw new Error(`reelhost ${args.join(' ')} ended with ${code}: ${err}`);
    return out.trim();
  }

  async job(id: string) {
    return JSON.parse(await this.ok('jobs', id, '--json'));
  }

  async leave() {
    for (const { child } of this.#started) child.kill('SIGTERM');
    await Promise.all(this.#started.map(({ ended }) => ended));
    await this.run('stop', '--now', '--wait');
    rmSync(this.dir, { recursive: true, force: true });
  }
}
