/** Acts as the owner of a host that runs contained.py with the real Docker client, on the tests' container engine. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ENGINE, pythonImage } from '@reelhost/fixtures/harness';
import { test as base, expect } from 'vitest';
import { eventually, Owner } from './owner.js';

const PROGRAM = fileURLToPath(new URL('contained.py', import.meta.url));
const SDK = fileURLToPath(new URL('../../../sdk/python/src', import.meta.url));
let image: Promise<string> | undefined;

export const GPU = '[resources]\ngpu = 1\n';
/** A duration in seconds that is longer than any test waits. */
export const ENDLESS = 3_600;

export class ContainerOwner extends Owner {
  constructor(private readonly image: string) {
    super();
    // Require the address of the tests' container engine, because Docker would otherwise use the machine's own engine.
    expect(ENGINE).toMatch(/^unix:/);
    Object.assign(this.env, { DOCKER_HOST: ENGINE });
    this.write('contained.py', readFileSync(PROGRAM));
    this.write('events');
  }

  /** Sets the jobs' priority to `low`, because `lowest` would starve the Docker client on a busy machine. */
  override configure(text: string): void {
    super.configure(`[guest]\npriority = "low"\n${text}`);
  }

  command(name: string, stopTimeoutSec: number, ...flags: string[]): string[] {
    const { dir } = this;
    const options = ['--rm', '--network=none', `--stop-timeout=${stopTimeoutSec}`, `--label=test=${dir}`, ...flags];
    return ['docker', 'run', ...options, '-v', `${dir}:${dir}`, '-w', dir, this.image, 'python3', 'contained.py', name];
  }

  /** Returns a configuration with one GPU and an `[[executor]]` named `model` that uses it. */
  executor(stopTimeoutSec: number, keys: string, ...flags: string[]): string {
    const access = ['-v', `${SDK}:/sdk:ro`, '-e', 'PYTHONPATH=/sdk', '-e', 'TAY_SOCKET_PATH'];
    const command = JSON.stringify([...this.command('model', stopTimeoutSec, ...access, ...flags), 'serve']);
    return `${GPU}[[executor]]\nname = "model"\ncommand = ${command}\nuses = ["gpu"]\nstop_sec = 1\n${keys}\n`;
  }

  /** Queues a job that fails if a container still holds `gpu.lock`, which stands for the GPU. */
  submitNext(...flags: string[]): Promise<string> {
    return this.ok('submit', ...flags, '--', 'flock', '--nonblock', 'gpu.lock', 'true');
  }

  /** Returns the events of the given kinds that contained.py has logged, in order. */
  events(...kinds: string[]): string[] {
    const lines = readFileSync(join(this.dir, 'events'), 'utf8').split('\n');
    return lines.map((line) => line.split(' ')[1] ?? '').filter((kind) => kinds.includes(kind));
  }

  async sees(kind: string, times = 1): Promise<void> {
    await eventually(() => expect(this.events(kind, 'collided').length).toBeGreaterThanOrEqual(times));
    expect(this.events('collided')).toEqual([]);
  }

  /** Returns the ids of this owner's running containers. */
  async containers(): Promise<string[]> {
    const { code, out, err } = await this.spawn('docker', 'ps', '-q', '--filter', `label=test=${this.dir}`).ended;
    expect(code, err).toBe(0);
    return out.split('\n').filter(Boolean);
  }

  /** Kills the process of a component, by default the executor of queued commands. */
  async killExecutor(part = 'commands'): Promise<void> {
    process.kill((await this.pids())[part], 'SIGKILL');
  }

  async killHost(): Promise<void> {
    const { up } = await this.status();
    const pids = new Set([up.pid, ...up.parts.flatMap(({ pid }) => pid ?? [])]);
    for (const signal of ['SIGSTOP', 'SIGKILL']) for (const pid of pids) process.kill(pid, signal);
  }
}

export const test = base.extend<{ owner: ContainerOwner }>({
  owner: async ({ task: _ }, use) => {
    image ??= pythonImage();
    const owner = new ContainerOwner(await image);
    await use(owner);
    await owner.run('stop', '--now', '--wait');
    for (const id of await owner.containers()) await owner.spawn('docker', 'rm', '--force', id).ended;
    await owner.leave();
  },
});
