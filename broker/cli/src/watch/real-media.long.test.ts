/** `watch --once` with each preset on a folder of everyday files. REELHOST_MEDIA_CASES selects files by a pattern, for both builds. */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { requires, Scope, shareOf } from '@reelhost/fixtures/harness';
import { preloadFfmpeg } from '@reelhost/fixtures/media';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { REELHOST } from '../../tests/host.js';
import { CASES, SOURCES } from '../../tests/media-cases.js';
import { ffmpeg, inspect } from '../../tests/media-tools.js';
import { endLocalHost } from '../client/host/local-host.js';
import { PRESETS } from '../config/presets.js';

const cases = Object.entries(CASES).filter(([name]) => name.match(process.env['REELHOST_MEDIA_CASES'] ?? ''));
const current = process.env['REELHOST_CURRENT_FFMPEG'] ?? '';
const scope = new Scope();
afterAll(() => scope.close());
/** The builds take turns with the cases. The current one runs in the sandbox. The system's is preloaded, so it cannot. */
const BUILDS = {
  'system-ffmpeg': { ...(await preloadFfmpeg(scope)), REELHOST_SANDBOX: 'off' },
  'current-ffmpeg': { REELHOST_FFMPEG: current, REELHOST_FFPROBE: join(dirname(current), 'ffprobe') },
};
const TIMEOUT_MS = 900_000;

describe.runIf(requires('system-ffmpeg'))('real media', () => {
  let root = '';
  const inputs = new Map();

  beforeAll(() => {
    root = mkdtempSync(join(tmpdir(), 'rh-media-'));
    writeFileSync(join(root, 's.srt'), '1\n00:00:00,100 --> 00:00:01,900\nHello\n');
    writeFileSync(join(root, 'chapters.txt'), ';FFMETADATA1\n[CHAPTER]\nTIMEBASE=1/10\nSTART=0\nEND=2\ntitle=One\n');
    writeFileSync(
      join(root, 'c.scc'),
      'Scenarist_SCC V1.0\n\n00:00:00:05\t9420 9470 c8e9 942f\n\n00:00:01:00\t942c\n\n',
    );
    ffmpeg(root, SOURCES);
    for (const [name, { make, append, from = name, change }] of cases) {
      if (make) ffmpeg(root, make, join(root, name));
      const bytes = Buffer.concat([readFileSync(join(root, from)), ...(append ? [ffmpeg(root, append, '-')] : [])]);
      inputs.set(name, change?.(bytes) ?? bytes);
    }
  }, TIMEOUT_MS);
  afterAll(() => rmSync(root, { recursive: true, force: true }));

  for (const [turn, [build, programs]] of Object.entries(BUILDS).entries()) {
    describe.runIf(requires(build))(build, () => {
      afterAll(() => endLocalHost(join(root, build, 'state')));

      describe.each(PRESETS.map(({ name }) => name))('%s', (preset) => {
        const all = cases.map(([name, each]) => [name, each[preset.split('-')[0]]]).filter(([, outcome]) => outcome);
        const outcomes = process.env['REELHOST_MEDIA_CASES'] ? all : shareOf(all, turn);
        let folder = '';
        let end = { stdout: '', code: 0 };

        beforeAll(async () => {
          folder = join(root, `${build}-${preset}`);
          mkdirSync(folder);
          for (const [name] of outcomes) writeFileSync(join(folder, name), inputs.get(name));
          const argv = [REELHOST, 'watch', folder, '--out', `${folder}-out`, '--preset', preset];
          const env = { ...process.env, ...programs, REELHOST_HOME: join(root, build) };
          const flags = ['--once', '--settle', '500ms', '--at-once', '2'];
          end = await promisify(execFile)(process.execPath, [...argv, ...flags], { env }).catch((error) => error);
        }, TIMEOUT_MS);

        it.each(outcomes)('%s', (name, outcome) => {
          const events = end.stdout
            .trim()
            .split('\n')
            .map((line) => JSON.parse(line));
          const { reason, notices, outputs } = events.findLast(({ file }) => file === name);
          if (outcome instanceof RegExp) {
            expect(reason).toMatch(outcome);
            return;
          }
          expect(reason).toBeUndefined();
          expect(notices.map(({ code }) => code).join(' '), JSON.stringify(notices)).toEqual(outcome.notices ?? '');
          const { streams, tags = {}, check } = outcome;
          if (streams || outcome.tags)
            expect(inspect(outputs[0].path)).toMatchObject({ ...(streams && { streams }), format: { tags } });
          check?.(outputs[0].path, notices.map(({ message }) => message).join('\n'), join(folder, name));
        });

        it('leaves only verified outputs, and exits with 1 if a file failed', () => {
          const failed = outcomes.filter(([, outcome]) => outcome instanceof RegExp).length;
          expect(readdirSync(`${folder}-out`)).toHaveLength(outcomes.length - failed);
          expect(end.code ?? 0).toBe(failed > 0 ? 1 : 0);
        });
      });
    });
  }
});
