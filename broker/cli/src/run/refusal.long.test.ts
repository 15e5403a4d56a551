/** What `run` refuses at submission, and what `jobs ID` advises after a later refusal. */
import { expect } from 'vitest';
import { test } from '../../tests/owner.js';

test('a plain run of an invalid command becomes a failed job', { timeout: 240_000 }, async ({ owner }) => {
  const { code, out } = await owner.run('run', '--json', '--', 'ffmpeg', '-f', 'lavfi', '-i', 'sinne', 'a.wav');
  const { id, error } = JSON.parse(out);
  expect([code, id, error.details.rule]).toEqual([1, expect.any(String), 'filter.unknown']);
  expect(await owner.job(id)).toMatchObject({ state: 'failed' });
});

test('an invalid command in a chain is refused at once, but its files need not exist yet', {
  timeout: 240_000,
}, async ({ owner }) => {
  const first = await owner.ok('submit', '--no-outputs', '--', 'sh', '-c', 'until test -e gate; do sleep 0.1; done');
  const later = ['run', '--detach', '--after', first];
  const mistake = ['--', 'ffmpeg', '-i', 'a.mp4', '-vf', "subtitles=it's.srt", 'b.mp4'];
  expect(await owner.run(...later, ...mistake)).toEqual({ code: 1, out: '', err: expect.stringContaining('quote') });
  expect(JSON.parse((await owner.run(...later, '--json', ...mistake)).out)).toMatchObject({
    schema: 'reelhost.run/1',
    id: null,
    state: 'failed',
    error: { type: 'argv_not_allowed', details: { rule: 'graph.syntax' } },
  });
  expect(JSON.parse(await owner.ok('jobs', '--json')).jobs.map(({ id }) => id)).toEqual([first]);

  const missing = await owner.ok(...later, '--', 'ffmpeg', '-i', 'a.mp4', '-vf', 'subtitles=a.srt', 'b.mp4');
  const refused = await owner.ok(...later, '--', 'ffmpeg', '-y', '-i', 'same.mp4', 'same.mp4');
  const last = await owner.ok('submit', '--after', refused, '--', 'true');
  owner.write('same.mp4', 'media');
  owner.write('gate');
  await owner.run('wait', missing, last);
  expect(await owner.ok('jobs', missing)).toContain(`reelhost retry ${missing.slice(0, 8)}`);
  for (const id of [refused, last]) {
    const shown = await owner.ok('jobs', id);
    expect(shown).toContain(`Correct the command of ${refused.slice(0, 8)}`);
    expect(shown).not.toContain('retry');
  }
});
