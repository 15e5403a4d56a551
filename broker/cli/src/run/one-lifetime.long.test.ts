/** The commands that control jobs treat an encode like a queued command. */
import { requires } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

/** Prints one line for each of `frames` frames. 600 lines exceed the 64 KiB that a job's result holds. */
const measure = (frames) => `-- -f lavfi -i color=s=16x16 -frames:v ${frames} -vf showinfo -f null -`.split(' ');
const measurements = (log) => log.match(/ n: *\d+ pts:/g)?.length;

let user: User;
beforeAll(() => {
  user = new User('[broker]\nargs = ["--limit", "max_output_bytes=262144"]\n');
});
afterAll(() => user.leave(), 90_000);

describe.runIf(requires('system-ffmpeg'))('an encode', { timeout: 180_000 }, () => {
  it('keeps its whole log for follow after a foreground run', async () => {
    const run = await user.run('run', '--json', ...measure(600));
    const followed = await user.run('follow', JSON.parse(run.out).id);
    expect([run, followed].map(({ code, err }) => [code, measurements(err)])).toEqual([
      [0, 600],
      [0, 600],
    ]);
  });

  it("names a gap in its log, and still exits with ffmpeg's code", async () => {
    // The reader starts late, so `run` cannot keep up, and the broker's limit drops the middle of the log.
    const script = `set -o pipefail; reelhost run --name long ${measure(5_000).join(' ')} 2>&1 |
      { until reelhost jobs --json --done --find long | grep -q long; do sleep 0.5; done; cat; }`;
    const { code, out } = await user.spawn('bash', '-c', script).ended;
    expect(out).toMatch(/\nreelhost: \d+ bytes of output are missing here: over the limit max_output_bytes/);
    expect(out).toMatch(/ n: *4999 pts:/);
    expect(code).toBe(0);
  });
});
