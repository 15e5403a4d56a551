/** Steps that pipe more than the disk of the state directory holds. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, statfsSync } from 'node:fs';
import { join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const MIB = 1_048_576;
const LONG_WAIT = { timeout: 60_000 };
const CONFIG = `[broker]
args = ["--limit", "host_reserve_bytes=8MiB"]
[resources]
lane = 1
[[task]]
name = "script"
command = ["sh", "{file}"]
outputs = []
`;
/** Prints 103 MB. */
const DUMP = 'for part in $(seq 15); do seq 1000000; done';

describe.runIf(requires('mount'))('on a small disk', { timeout: 180_000 }, () => {
  let user: User;
  let state: string;
  const read = (name: string): string => readFileSync(join(user.dir, name), 'utf8');
  const usedMib = (): number => {
    const { blocks, bavail, bsize } = statfsSync(state);
    return ((blocks - bavail) * bsize) / MIB;
  };

  beforeAll(() => {
    user = new User(CONFIG);
    state = join(user.dir, 'home/state');
    mkdirSync(state);
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=64m,mode=700', 'tmpfs', state]);
    user.write('dump', DUMP);
    user.write('empty', '');
  });
  afterAll(async () => {
    await user.run('stop', '--now', '--wait');
    execFileSync('umount', ['--lazy', state]);
    await user.leave();
  }, 90_000);

  it('a fast and a slow reader get all the output of their steps, and the failed job keeps none of it', async () => {
    user.write(
      'script',
      `reelhost submit --no-outputs --step a -- sh dump | cksum > a
       reelhost submit --no-outputs --step b -- sh dump 2> notes | { sleep 7; cksum; } > b
       exit 1`,
    );
    await user.run('submit', '--wait', 'script', 'script');
    const { out } = await user.spawn('sh', '-c', 'sh dump | cksum; cat a b').ended;
    const [expected, ...delivered] = out.trim().split('\n');
    expect(delivered).toEqual([expected, expected]);
    expect(read('notes')).toMatch(/step "b" cannot be replayed, as its output is not kept: the disk .* is full/);
    expect(usedMib()).toBeLessThan(20);
  });

  it('a step gets its output through while another has filled the disk', async () => {
    user.write(
      'script',
      `reelhost submit --no-outputs --step full -- sh dump | { until test -e sum; do sleep 0.1; done; cksum; } > full &
       until test "$(df -Pk home/state | awk 'NR == 2 { print $4 }')" -lt 16384; do sleep 0.1; done
       reelhost submit --no-outputs --uses lane --step beside -- seq 2000000 | cksum > beside; touch sum; wait`,
    );
    await user.ok('submit', '--wait', 'script', 'script');
    const { out } = await user.spawn('sh', '-c', 'sh dump | cksum; seq 2000000 | cksum').ended;
    expect(read('full') + read('beside')).toBe(out);
  });

  const FILL = 'cat /dev/zero > home/state/fill';
  const STEP = 'reelhost submit --no-outputs --step b';
  it.each([
    ['cannot be submitted', `${FILL}; ${STEP} -- seq 100000`],
    ['has no room for its input', `${FILL}; truncate -s -1M home/state/fill; seq 100000 | ${STEP} --stdin - -- cat`],
    ['is a run of ffmpeg', `${FILL}; reelhost run --step b -- -f lavfi -i sine=d=1 -f null -`],
    ['fills the disk itself', `${STEP} -- sh -c '${FILL}; seq 1000000'`],
    ['fills the disk and exits with 1', `${STEP} -- sh -c '${FILL}; seq 1000000; exit 1'`],
  ])('a script without pipefail fails if its step %s', async (_, line) => {
    user.write('script', `exec 2> log; ${line} | gzip > b.gz; rm home/state/fill`);
    const { code, err } = await user.run('submit', '--wait', 'script', 'script');
    expect([code, err], read('log')).toEqual([1, expect.stringContaining('step_unfinished')]);
    // The broker needs a few seconds to find that the disk has room again.
    await expect.poll(async () => (await user.run('submit', '--wait', 'script', 'empty')).code, LONG_WAIT).toBe(0);
  });

  it('a script fails if the destination of its step takes only a part', async () => {
    user.write('script', `truncate -s 102000 cut; (ulimit -f 200; ${STEP} -- seq 500 >> cut); echo $? > code`);
    const { code, err } = await user.run('submit', '--wait', 'script', 'script');
    expect([read('code'), code, err]).toEqual(['1\n', 1, expect.stringContaining('step_unfinished')]);
  });

  it.each([`${STEP} --json -- true`, 'reelhost run --json --step b -- -f lavfi -i sine=d=1 -f null -'])(
    'a script fails if the destination does not take the result of %s',
    async (line) => {
      user.write('script', `${line} > /dev/full; echo $? > code`);
      const { code, err } = await user.run('submit', '--wait', 'script', 'script');
      expect([read('code'), code, err]).toEqual(['1\n', 1, expect.stringContaining('step_unfinished')]);
    },
  );

  it('a script is done if the destination of its step is a pipe that closes early', async () => {
    user.write('script', `${STEP} -- seq 100000 | head -3 > other`);
    await user.ok('submit', '--wait', 'script', 'script');
    expect(read('other')).toBe('1\n2\n3\n');
  });

  it('a script that repeats a step until the disk has space is done', async () => {
    user.write(
      'script',
      `${FILL}; until ${STEP} -- seq 3 > b; do rm -f home/state/fill; touch repeated; sleep 1; done`,
    );
    await user.ok('submit', '--wait', 'script', 'script');
    expect([read('repeated'), read('b')]).toEqual(['', '1\n2\n3\n']);
  });

  it('the output of a step whose reader was killed is freed too', async () => {
    user.write('flood', 'head -c 100000000 /dev/zero; touch flooded; sleep 600');
    user.write('script', 'reelhost submit --no-outputs --step flood -- sh flood > /dev/null');
    const id = await user.ok('submit', 'script', 'script');
    await expect.poll(() => existsSync(join(user.dir, 'flooded')), LONG_WAIT).toBe(true);
    expect(usedMib()).toBeGreaterThan(30);
    await user.ok('cancel', id);
    await expect.poll(usedMib, LONG_WAIT).toBeLessThan(20);
  });
});
