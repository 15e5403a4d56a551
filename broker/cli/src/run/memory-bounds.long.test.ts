/** Runs real encodes in a control group of 2 GiB, where one may use 1.5 GiB, and so may all together. */
import { randomUUID } from 'node:crypto';
import { appendFileSync, existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { requires, requiresThat, until } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ChunkHost, LONG_WAIT } from '../../tests/chunk-host.js';

const ROOT = '/sys/fs/cgroup';
const IS_V2 = existsSync(join(ROOT, 'cgroup.controllers'));
const host = new ChunkHost();

function makeGroup(): string {
  const own = /:memory:(.*)/.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1] ?? '';
  const group = join(IS_V2 ? ROOT : join(ROOT, 'memory', own), `reelhost-${randomUUID()}`);
  mkdirSync(group);
  try {
    writeFileSync(join(group, IS_V2 ? 'memory.max' : 'memory.limit_in_bytes'), String(2 * 1024 ** 3), { flag: 'r+' });
  } catch (error) {
    rmdirSync(group);
    throw error;
  }
  return group;
}

function groupProblem(): string | undefined {
  try {
    return void rmdirSync(makeGroup());
  } catch {
    return `run as root on Linux, with a writable memory controller in ${ROOT}`;
  }
}

/** `reverse` holds all 200 frames, so a height of 1,000 takes about 0.6 GiB. `realtime` lets the encodes overlap. */
function holding(height: number, output: string): string {
  return `-- -i in.mp4 -vf scale=2048:${height}:flags=neighbor,reverse,realtime,scale=64:48:flags=neighbor,reverse out/${output}`;
}

afterAll(() => host.close());

describe.runIf(requires('system-ffmpeg') && requiresThat('memory-groups', groupProblem()))('with little memory', () => {
  let group: string;
  beforeAll(() => {
    group = makeGroup();
    host.launcher = ['sh', '-c', 'echo $$ > "$0" && exec "$@"', join(group, 'cgroup.procs')];
    host.makeVideo('in.mp4', 8);
  });
  afterAll(async () => {
    await host.reelhost('stop --now --wait');
    await until(() => readFileSync(join(group, 'cgroup.procs'), 'utf8') === '', LONG_WAIT);
    rmdirSync(group);
  });

  it('encodes that fit one at a time all finish', async () => {
    const names = ['a.mp4', 'b.mp4', 'c.mp4'];
    const ends = await Promise.all(names.map((name) => host.reelhost(`run ${holding(1_300, name)}`)));
    expect(ends).toMatchObject(names.map(() => ({ code: 0 })));
    expect(ends.map(({ err }) => err).join()).toContain('waiting for memory');
    for (const name of names) expect(await host.differences('in.mp4', `out/${name}`)).toEqual([]);
  });

  it('an encode that needs more than half of the memory finishes', async () => {
    expect(await host.reelhost(`run ${holding(2_000, 'large.mp4')}`)).toMatchObject({ code: 0 });
    expect(await host.differences('in.mp4', 'out/large.mp4')).toEqual([]);
  });

  it('an encode above its own bound fails beside another, and the advice of its error works', async () => {
    // With the default, the two would reach the bound of all first.
    appendFileSync(host.path('config.toml'), `args = ["--op-memory-bytes", "${1024 ** 3}"]\n`);
    expect(await host.reelhost('stop --wait')).toMatchObject({ code: 0 });
    const { out: other } = await host.reelhost('run --detach -- -re -stream_loop 100 -i in.mp4 -f null -');
    const { out: id } = await host.reelhost(`run --detach ${holding(2_000, 'd.mp4')}`);
    const error = await host.errorOf(id);
    expect(error).toMatchObject({ type: 'memory_limit', retryable: false, details: { reason: 'own_bound' } });
    expect(error.message).toMatch(/needed over 1[.\d]* GiB of memory, but the limit is 1 GiB for one program/);
    expect(await host.reelhost(`cancel ${other}`)).toMatchObject({ code: 0 });
    const [, args = '', table, name] = /(args = \[.*?\]).*(\[\[\w+\]\]) with (.*)/.exec(error.message) ?? [];
    writeFileSync(host.path('config.toml'), [table, name, args.replace('BYTES', '1600000000')].join('\n'));
    expect(await host.reelhost('reload')).toMatchObject({ code: 0 });
    expect(await host.reelhost(`retry --wait ${id}`)).toMatchObject({ code: 0 });
  });
});
