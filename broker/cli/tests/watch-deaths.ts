/**
 * Kills the watch, the broker, the executor or `up` at given stages of encoding a watched folder's films. A wrapper
 * around ffmpeg logs each run in a ledger file. The tests then check that each film has one complete result, and that
 * no finished work was repeated.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { until } from '@reelhost/fixtures/harness';
import { corpusFfmpeg } from '@reelhost/fixtures/media';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { endLocalHost } from '../src/client/host/local-host.js';
import { REELHOST } from './host.js';

const { ffmpeg, ffprobe } = await corpusFfmpeg();
let home: string;
let ledger: string;
let whole: Buffer;

const environment = (): NodeJS.ProcessEnv => ({
  ...process.env,
  REELHOST_HOME: join(home, 'h'),
  REELHOST_FFMPEG: join(home, 'ffmpeg'),
  REELHOST_FFPROBE: ffprobe,
  REELHOST_SANDBOX: 'off',
});

function startWatch(folder: string, ...more: string[]): { child: ChildProcess; ended: Promise<number | null> } {
  const places = [join(home, folder), '--out', join(home, `${folder}-out`), '--settle', '200ms', ...more];
  // `-re` makes each encode take a second, so that ffmpeg is still running when the test kills a process.
  const command = [
    '--',
    '-re',
    '-i',
    '{in}',
    '-c:v',
    'mpeg4',
    '-fflags',
    '+bitexact',
    '-flags',
    '+bitexact',
    '{out}.mov',
  ];
  const child = spawn(process.execPath, [REELHOST, 'watch', ...places, ...command], {
    env: environment(),
    stdio: 'ignore',
  });
  return { child, ended: new Promise((resolve) => child.once('close', resolve)) };
}

/** Returns the ledger's lines `begins NAME` or `ends NAME`, as `what` says, for the films of one folder. */
const lines = (what: string, folder: string): string[] =>
  readFileSync(ledger, 'utf8')
    .split('\n')
    .filter((line) => line.startsWith(what) && line.includes(`/${folder}/`));

function pidOf(part: string): number | undefined {
  const status = JSON.parse(readFileSync(join(home, 'h/state/up.status.json'), 'utf8'));
  if (part === 'up') return status.pid;
  return status.parts.find(({ name }: { name: string }) => name.startsWith(part))?.pid;
}

const VICTIMS = ['watch', 'broker', 'executor', 'up'];

/** Declares one test for each process and stage. */
export function testDeathsAt(...stages: ('arrives' | 'begins' | 'ends' | 'is there')[]): void {
  beforeAll(() => {
    home = mkdtempSync(join(tmpdir(), 'rh-deaths-'));
    ledger = join(home, 'ledger');
    writeFileSync(ledger, '');
    // The script finds the film's name through the link to it in the working folder.
    const script = `#!/bin/sh
film=$(find . -maxdepth 1 -type l -name "*.mov" -exec readlink {} +)
case "$film" in */film*.mov) ;; *) exec '${ffmpeg}' "$@" ;; esac
echo "begins $film" >> '${ledger}'
'${ffmpeg}' "$@" || exit $?
echo "ends $film" >> '${ledger}'
`;
    writeFileSync(join(home, 'ffmpeg'), script, { mode: 0o755 });
    const source = ['-f', 'lavfi', '-i', 'testsrc2=size=64x48:rate=25', '-t', '1', '-c:v', 'mpeg4'];
    execFileSync(ffmpeg, ['-v', 'error', ...source, join(home, 'film.mov')]);
  });
  afterAll(async () => {
    await endLocalHost(join(home, 'h/state'));
    rmSync(home, { recursive: true, force: true });
  });

  it.each(VICTIMS.flatMap((victim) => stages.map((stage) => [victim, stage] as const)))(
    'kill -9 of the %s when a film %s',
    async (victim, stage) => {
      const folder = `${victim}-${stage.replace(' ', '-')}`;
      mkdirSync(join(home, folder));
      for (const name of ['film1.mov', 'film2.mov']) copyFileSync(join(home, 'film.mov'), join(home, folder, name));
      const first = startWatch(folder, '--once');
      if (stage === 'is there')
        await until(() => existsSync(join(home, `${folder}-out/film1.mov`)), { timeoutMs: 120_000 });
      else if (stage === 'arrives')
        await until(() => existsSync(join(home, 'h/state/up.status.json')), { timeoutMs: 120_000 });
      else await until(() => lines(stage, folder).length > 0, { timeoutMs: 120_000, everyMs: 2 });
      const pid = victim === 'watch' ? first.child.pid : await until(() => pidOf(victim), { timeoutMs: 20_000 });
      process.kill(Number(pid), 'SIGKILL');
      if (victim === 'watch') {
        await first.ended;
        expect(await startWatch(folder, '--once').ended).toBe(0);
      } else expect(await first.ended).toBe(0);

      expect(readdirSync(join(home, `${folder}-out`)).sort()).toEqual(['film1.mov', 'film2.mov']);
      for (const name of ['film1.mov', 'film2.mov']) {
        const made = readFileSync(join(home, `${folder}-out`, name));
        whole ??= made;
        expect(made.equals(whole)).toBe(true);
      }
      const ends = lines('ends', folder);
      // Allow one extra encode if the executor may have died after ffmpeg ended, but before that success was recorded
      // on disk.
      const again = (victim === 'executor' || victim === 'up') && stage === 'ends' ? 1 : 0;
      expect(ends.length).toBeLessThanOrEqual(2 + again);
      expect(new Set(ends).size).toBe(2);
      // The next watch finds nothing to do.
      const before = readFileSync(ledger, 'utf8');
      expect(await startWatch(folder, '--once').ended).toBe(0);
      expect(readFileSync(ledger, 'utf8')).toBe(before);
    },
    240_000,
  );
}
