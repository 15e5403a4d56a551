/** docs/guides/tasks.md, run as printed. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot, requires } from '@reelhost/fixtures/harness';
import { expect, it, onTestFinished } from 'vitest';
import { User } from '../../tests/user.js';

it.runIf(requires('python', 'system-ffmpeg', 'program:tar'))(
  'the pipeline of the guide works',
  async () => {
    const user = new User();
    onTestFinished(() => user.leave(), 60_000);
    const run = (program, ...args) => execFileSync(program, args, { cwd: user.dir, encoding: 'utf8' }).trim();
    // Stands for `pip install`.
    const python = run('python3', '-c', 'import sys; print(sys.executable)');
    user.write(
      'bin/python3',
      `#!/bin/sh\nPYTHONPATH='${repositoryRoot()}/sdk/python/src' exec '${python}' -B "$@"\n`,
      0o700,
    );
    const sources = "color=s=32x32:r=2:d=4.5[out0];aevalsrc='sin(2000*t)*(1-between(t,0.8,3.2))/2':d=4.5[out1]";
    run('ffmpeg', '-v', 'error', '-f', 'lavfi', '-i', sources, 'talk.mp4');

    const guide = readFileSync(join(repositoryRoot(), 'docs/guides/tasks.md'), 'utf8');
    let script = '';
    for (const [, language, file, text] of guide.matchAll(/^```(\w+) ?(\S*)\n(.*?)^```$/gms)) {
      if (file !== '') user.write(file, text);
      if (language === 'sh') script += text;
    }
    const { code, out, err } = await user.spawn('sh', '-euc', script).ended;
    expect(code, err).toBe(0);

    for (const name of ['talk', 'late']) {
      expect(run('tar', '-tzf', `${name}.tar.gz`)).toBe(`${name}.wav\n${name}.json`);
      expect(run('tar', '-xzOf', `${name}.tar.gz`, `${name}.json`)).toBe('[1, 2]');
    }
    expect(run('cat', 'reports/talk.json')).toBe('[1, 2]');
    expect(out).toMatch(/result +\{"silentSeconds":\[1,2\]\}/);
    expect(out).toMatch(/Traceback.*pauses\.py.*FileNotFoundError/s);
    expect(out.match(/^Traceback/gm)).toHaveLength(1);
    expect(out).toMatch(/nightly +pack +30 3 \* \* \* Europe\/Berlin/);
    expect(out).toContain('failed: FileNotFoundError: ');
    expect(err).toContain('dependency_failed');
    expect((await user.run('jobs', /^job (\w+)/m.exec(out)[1])).out).toContain('2 of 4 seconds are silent');

    // The executor blocks on a FIFO and so holds the resource.
    run('mkfifo', 'slow.wav');
    const holder = await user.ok('submit', 'pauses', '{"audio":"slow.wav","report":"slow.json"}');
    const pack = user.start('submit', 'pack', '{"name":"talk"}', '--wait');
    await pack.says(`resource disk, held by job ${holder.slice(0, 8)}`);
    await user.spawn('cp', 'talk.wav', 'slow.wav').ended;
    expect((await pack.ended).code).toBe(0);
  },
  240_000,
);
