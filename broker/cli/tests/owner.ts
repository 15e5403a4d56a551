/** Acts as the owner of a host that runs Python executors under `reelhost up`. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { BrokerClient } from '@reelhost/sdk';
import { test as base, vi } from 'vitest';
import { readHostStatus } from '../src/status/host-status.js';
import { User } from './user.js';

const STT = fileURLToPath(new URL('stt.py', import.meta.url));
const SDK = fileURLToPath(new URL('../../../sdk/python/src', import.meta.url));

/** Returns an `[[executor]]` table whose executor serves a task of the same name. */
export function python(name: string, keys = '') {
  const command = ['env', `PYTHONPATH=${SDK}`, 'python3', '-B', STT, name];
  return `[[executor]]\nname = "${name}"\ncommand = ${JSON.stringify(command)}\n${keys}\n`;
}

export function eventually<T>(check: () => T | Promise<T>) {
  return vi.waitFor(check, { timeout: 120_000, interval: 200 });
}

export class Owner extends User {
  readonly places = { stateDir: join(this.dir, 'home/state'), socket: join(this.dir, 'home/run/tay.sock') };

  configure(text: string) {
    this.write('home/config/config.toml', text);
  }

  /** Starts `reelhost up`, with `text` as its configuration if given, and resolves when the broker listens. */
  async up(text?: string) {
    if (text !== undefined) this.configure(text);
    const up = this.start('up');
    await up.says('broker.ready');
    return up;
  }

  async ask<T>(question: (client: BrokerClient) => Promise<T>) {
    const client = await BrokerClient.connect({ socketPath: this.places.socket, onEvent: () => undefined });
    try {
      return await question(client);
    } finally {
      await client.close();
    }
  }

  enqueue(task: string, args, options = {}) {
    return this.ask(async (client) => (await client.enqueue({ task, args, timeoutMs: 3_600_000, ...options })).jobId);
  }

  inspect(id: string) {
    return this.ask(async (client) => (await client.inspect('job', { id })).data);
  }

  /** Waits for a job's end, and returns the job, with its result if it has completed. */
  async ended(id: string) {
    const job = await eventually(async () => {
      const seen = await this.inspect(id);
      if (seen.completed_at === null) throw new Error(`not ended: ${JSON.stringify(seen)}`);
      return seen;
    });
    return job.state === 'completed' ? { ...job, result: (await this.ask((client) => client.result(id))).result } : job;
  }

  /** Returns the names of the jobs that have begun, in order. */
  runs() {
    return readFileSync(join(this.dir, 'runs'), { encoding: 'utf8', flag: 'a+' }).split('\n').filter(Boolean);
  }

  remove(name: string) {
    rmSync(join(this.dir, name));
  }

  status() {
    return readHostStatus(this.places);
  }

  async pids() {
    return Object.fromEntries((await this.status()).up.parts.map(({ name, pid }) => [name, pid]));
  }
}

export const test = base.extend<{ owner: Owner }>({
  owner: async ({ task: _ }, use) => {
    const owner = new Owner();
    await use(owner);
    await owner.run('stop', '--now', '--wait');
    await owner.leave();
  },
});
