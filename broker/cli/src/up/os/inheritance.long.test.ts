/** What a host that starts on demand keeps of the command that started it. */
import { getPriority } from 'node:os';
import { requires } from '@reelhost/fixtures/harness';
import { afterAll, describe, expect, it } from 'vitest';
import { User } from '../../../tests/user.js';

const user = new User('[commands]\ncpu_priority = "normal"');
afterAll(() => user.leave(), 90_000);
const bash = (script) => user.spawn('bash', '-c', script).ended;

describe.runIf(requires('program:flock', 'program:taskset', 'program:ionice', 'program:chrt'))(
  'a host that starts on demand',
  { timeout: 180_000 },
  () => {
    it("holds none of its first submitter's descriptors", async () => {
      const first = 'ulimit -t 9999; taskset -c 0 nice -n 12 ionice -c 3 chrt -b 0 reelhost submit --wait -- true';
      expect(await bash(`(flock -n 200 && ${first}) 200> job.lock`)).toMatchObject({ code: 0 });
      expect(await bash('flock -n job.lock true')).toMatchObject({ code: 0 });
    });

    it('drops its CPU set and priorities, and tells later users what it cannot drop', async () => {
      const script = 'grep Cpus_allowed_list /proc/self/status; ionice; chrt -p $$ | grep -o SCHED.*; nice';
      const { out, err } = await user.run('submit', '--follow', '--', 'sh', '-c', script);
      const [cpus, io, policy, nice] = out.split('\n');
      expect(`${cpus}\n`).toBe((await bash('grep Cpus_allowed_list /proc/1/status')).out);
      expect([io, policy]).toEqual([expect.stringMatching(/^none/), 'SCHED_OTHER']);
      const mayLower = (await bash('nice -n 1 nice -n -1 true')).err === '';
      expect(Number(nice)).toBe(mayLower ? 0 : Math.min(19, getPriority() + 12));
      expect(err.includes(`keep nice ${nice} `)).toBe(Number(nice) > getPriority());
      expect(err).toContain('(ulimit -t) from the command that started it');
    });

    it("refuses a path to the submitter's descriptor, but takes it as --stdin", async () => {
      for (const words of ['-- wc -l <(seq 7)', '-- dd if=<(seq 7)', 'count file=<(seq 7)'])
        expect(await bash(`reelhost submit ${words}`)).toMatchObject({
          code: 2,
          out: '',
          err: expect.stringContaining('cannot open /dev/fd/'),
        });
      expect(await bash('reelhost submit --follow --stdin <(seq 7) -- wc -l')).toMatchObject({ code: 0, out: '7\n' });
    });

    it('takes a path to a descriptor that the submitter has not opened', async () => {
      const paths = Array.from({ length: 22 }, (_, at) => `/dev/fd/${at + 3}`).join(' ');
      expect(await bash(`reelhost submit --follow -- echo ${paths}`)).toMatchObject({ code: 0, out: `${paths}\n` });
    });
  },
);
