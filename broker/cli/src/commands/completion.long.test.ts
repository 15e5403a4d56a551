/** The completion scripts, asked by the shells themselves. Shells that are not installed are skipped. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect, it, vi } from 'vitest';
import { children, dir, REELHOST, reelhost } from '../../tests/host.js';
import { hasPython, WINDOW } from '../../tests/window.js';

/** What each shell offers for a command line. Its last word is the one to complete. */
const ASK: Readonly<Record<string, readonly string[]>> = {
  bash: ['-c', `source "$0"; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _reelhost; printf '%s\\n' "\${COMPREPLY[@]}"`],
  fish: ['-c', 'source $argv[1]; complete -C "$argv[2..-1]" | string replace -r "\\t.*" ""'],
};

const CASES: readonly [line: string, offered: string[], not: string[]][] = [
  ['reelhost sta', ['status'], ['device']],
  ['reelhost device ', ['init', 'show'], ['status']],
  ['reelhost device show --', ['--json', '--config'], ['--out']],
  ['reelhost up --log-level ', ['debug', 'error'], ['--check']],
  ['reelhost up --', ['--check'], ['--local']],
  ['reelhost executor ', ['ffmpeg', 'remotion'], ['status']],
  ['reelhost run --preset web', ['web-1080p'], ['--json']],
  ['reelhost completion ', ['bash', 'fish'], ['status']],
  ['reelhost run -- ffmpeg --', [], ['--detach']],
];

describe.each(Object.entries(ASK))('completion %s', (shell, ask) => {
  const isThere = requires(`program:${shell}`);

  it.skipIf(!isThere)('offers what the commands declare', () => {
    const script = join(dir, 'script');
    writeFileSync(script, reelhost('completion', shell).out);
    for (const [line, offered, not] of CASES) {
      const { stdout, stderr } = spawnSync(shell, [...ask, script, ...line.split(' ')], { encoding: 'utf8', cwd: dir });
      const words = stdout.split('\n');
      expect({ line, stderr, words }).toEqual({ line, stderr: '', words: expect.arrayContaining(offered) });
      expect(words.filter((word) => not.includes(word))).toEqual([]);
    }
  });
});

/** Each shell without the files of its user. */
const SHELLS = { bash: ['--norc', '-i'], zsh: ['-f', '-i'], fish: ['--no-config', '-i'] };

describe.each(Object.entries(SHELLS))('the Tab key in %s', (shell, flags) => {
  const isThere = hasPython && requires(`program:${shell}`);

  it.skipIf(!isThere)('completes a command and its flag, which then run', async () => {
    writeFileSync(join(dir, 'script'), reelhost('completion', shell).out);
    mkdirSync(join(dir, 'bin'));
    symlinkSync(REELHOST, join(dir, 'bin', 'reelhost'));
    const path = [join(dir, 'bin'), dirname(process.execPath), process.env['PATH']].join(':');
    const window = spawn('python3', ['-c', WINDOW, shell, ...flags], {
      env: { PATH: path, HOME: dir, TERM: 'dumb', ROWS: '24' },
      cwd: dir,
    });
    children.push(window);
    let shown = '';
    window.stdout.setEncoding('utf8').on('data', (text: string) => {
      shown += text;
    });
    const shows = (text: string): Promise<void> =>
      vi.waitFor(() => expect(shown).toContain(text), { timeout: 20_000, interval: 50 });
    window.stdin.write("source ./script; echo lo''aded\r");
    await shows('loaded');
    window.stdin.write('reelhost pre\t--js\t\r');
    await shows('"reelhost.presets/1"');
    window.stdin.write('exit\r');
    // The shell writes its history into the folder as it exits.
    await once(window, 'close');
  });
});

describe('completion zsh', () => {
  const isThere = requires('program:zsh');

  it.skipIf(!isThere)('is a script that zsh loads without any output', () => {
    const { out } = reelhost('completion', 'zsh');
    const asked = `${out}\nprint -r -- $_comps[reelhost]`;
    const loaded = spawnSync('zsh', ['-f', '-c', asked], {
      encoding: 'utf8',
      env: { HOME: dir, PATH: process.env['PATH'] },
    });
    expect(loaded).toMatchObject({ stderr: '', stdout: expect.stringContaining('_reelhost') });
  });
});
