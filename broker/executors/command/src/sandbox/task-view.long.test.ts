/** What a sandbox takes from the owner's home without a grant, and how it tells the owner what is missing. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect, test } from 'vitest';
import { checkSandbox } from '../task/host-checks.js';
import { settingsOfFlags } from '../task/options.js';
import { makeDesk, SYSTEM_PATH, sh } from './task.test-kit.js';

describe.runIf(requires('bubblewrap', 'python'))('a sandbox', { timeout: 120_000 }, () => {
  test('shows copies of fonts, also behind links and settings, but no documents', async () => {
    const desk = await makeDesk();
    const shown = ['.local/share/fonts/a/a.ttf', '.fonts/b.otf', 'Downloads/c.ttf', 'sync/Fonts/d.ttf', '.fonts.conf'];
    const hidden = ['Downloads/tax', 'design/offer', 'old-fonts/e.ttf', '.config/token', '.local/share/keyring'];
    for (const name of [...shown, ...hidden]) desk.write(name, `${name}\n`);
    const settings = '<dir>~/sync/Fonts</dir><dir>~/design</dir><dir>~</dir><!-- <dir>~/old-fonts</dir> -->';
    mkdirSync(desk.path('.config/fontconfig'));
    symlinkSync(desk.write('dotfiles/my.conf', settings), desk.path('.config/fontconfig/fonts.conf'));
    symlinkSync('../Downloads/c.ttf', desk.path('.fonts/c.ttf'));
    symlinkSync('.', desk.path('.fonts/loop'));
    const before = readdirSync(desk.home);
    const script = 'echo >"$1"; shift; cd; cat "$@" .config/fontconfig/fonts.conf; echo >.fonts/b.otf';
    const { result } = await desk.run(sh(script, '{out}', ...shown, ...hidden), { args: { out: desk.path('x') } });
    expect(result.stdout).toBe([...shown, settings].join('\n'));
    expect(readFileSync(desk.path('.fonts/b.otf'), 'utf8')).toBe('.fonts/b.otf\n');
    expect(result).not.toHaveProperty('warnings');
    expect(readdirSync(desk.home)).toEqual([...before, 'x']);
  });

  test('tells doctor what it has inferred, and what stays hidden', async () => {
    const desk = await makeDesk();
    for (const name of ['data/bin/tool', 'data/lib/a', 'data/share/tax', 'bin/other', 'design/a.ttf'])
      desk.write(name, '#!/bin/sh\n', 0o755);
    desk.write('.fonts.conf', '<dir>~/design</dir>');
    const env = { HOME: desk.home, PATH: `${desk.path('bin')}:${desk.path('data/bin')}:/gone:${SYSTEM_PATH}` };
    const argv = ['--task', 't', '--sandbox', JSON.stringify({ places: { home: desk.home } }), '--', 'tool'];
    expect((await checkSandbox(settingsOfFlags(argv, env), env, undefined)).message.split('; ')).toEqual([
      'task t runs in bubblewrap',
      'it also sees ~/data/{bin,lib}, ~/.fonts.conf',
      'hidden folders of PATH: ~/bin',
      'hidden fonts: ~/design',
    ]);
  });

  test.each(['sh', 'bash'])('logs the grants that a tool behind %s -c needs', async (shell) => {
    const desk = await makeDesk();
    const [venv, link] = [desk.path('.local/share/uv/tools/a'), desk.path('.local/bin/tool')];
    execFileSync('/usr/bin/python3', ['-m', 'venv', '--without-pip', venv]);
    mkdirSync(desk.path('.local/bin'));
    symlinkSync(desk.write('.local/share/uv/tools/a/bin/tool', `#!${venv}/bin/python\nprint(42)\n`, 0o755), link);
    const env = { PATH: `${desk.path('.local/bin')}:${SYSTEM_PATH}` };
    const run = (...read: string[]) => desk.run([shell, '-c', 'tool'], { env, sandbox: { read } });
    expect((await run()).log.at(-1)).toContain(`hides ${link}, ${venv};`);
    expect((await run(link)).log.at(-1)).toContain(`hides ${venv};`);
    expect((await run(link, venv)).result.stdout).toBe('42\n');
  });

  test('refuses user namespaces if bubblewrap cannot, and still allows threads and children', async () => {
    const desk = await makeDesk();
    const old = '[ "$1" = --help ] || exec /usr/bin/bwrap "$@"\n/usr/bin/bwrap --help | grep -v disable-userns';
    desk.write('old/bwrap', `#!/bin/sh\n${old}\n`, 0o755);
    const command = sh(`unshare --user true; /usr/bin/bwrap --unshare-user --bind / / true
python3 -c 'import os, threading; threading.Thread(target=os.system, args=["echo child"]).start()'`);
    const env = { REELHOST_SANDBOX_PATH: desk.path('old') };
    const { result } = await desk.run(command, { env });
    expect(result.stdout).toBe('child\n');
    expect(result.stderr).toMatch(/unshare failed: Permission denied\n.*namespace failed: Permission denied/);
    expect((await desk.run(command, { env, sandbox: false })).result.stderr).toBe('');
  });

  test.each(['2>&-', '|| ! rm /tmp/a'])('names max_memory_gib if /tmp is full (%s)', async (ending) => {
    const command = sh(`head -c 40M /dev/zero >/tmp/a ${ending}`);
    const { error } = await (await makeDesk()).run(command, { flags: ['--max-memory-gib', '0.03'] });
    expect(error.message).toContain('max_memory_gib');
  });
});
