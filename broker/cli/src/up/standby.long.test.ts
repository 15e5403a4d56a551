/** Executors that stop while idle, and start for a job. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { isProcessAlive } from '@reelhost/daemon/platform/processes';
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect } from 'vitest';
import { eventually, type Owner, test } from '../../tests/owner.js';

const tasks = (word: string, idleSec = 1) =>
  `idle_stop_sec = ${idleSec}\n[[task]]\nname = "say"\ncommand = ["sh", "-c", "echo $0 | tee -a runs", "{${word}}"]\n`;

async function part(owner: Owner, name: string) {
  return (await owner.status()).up?.parts.find((each) => each.name === name);
}

function reaches(owner: Owner, name: string, phase: string) {
  return eventually(async () => expect(await part(owner, name)).toMatchObject({ phase }));
}

async function ffmpegOf(owner: Owner) {
  return (await owner.status()).broker.executors.find(({ name }) => name === 'ffmpeg');
}

describe.concurrent('standby', () => {
  test('a task stops, stays healthy and known, and runs each later job once', async ({ owner }) => {
    const up = await owner.up(tasks('word'));
    await up.says('executor.ready');
    const { 'task say': pid } = await owner.pids();
    await reaches(owner, 'task say', 'standby');
    expect(pid !== null && isProcessAlive(pid)).toBe(false);
    expect(await owner.status()).toMatchObject({ state: 'healthy', warnings: [] });
    expect((await owner.run('submit', 'say')).err).toContain('say needs "word"');

    // The delays put jobs before, into and after a stop.
    const words = ['0', '950', '1000', '1050', '1200'];
    for (const word of words) {
      const job = await owner.enqueue('say', { word }, { cwd: owner.dir, delayMs: Number(word) });
      expect(await owner.ended(job)).toMatchObject({ state: 'completed', attempt: 1, errors: [] });
    }
    expect(owner.runs()).toEqual(words);

    await reaches(owner, 'task say', 'standby');
    owner.configure(tasks('text'));
    expect(await owner.ok('reload')).toBe('task say: restarted');
    expect((await owner.run('submit', 'say')).err).toContain('say needs "text"');

    await reaches(owner, 'task say', 'standby');
    process.kill((await owner.pids())['broker'], 'SIGKILL');
    expect(await owner.ended(await owner.enqueue('say', { text: 'x' }, { cwd: owner.dir }))).toMatchObject({
      attempt: 1,
    });

    await reaches(owner, 'task say', 'standby');
    owner.configure(tasks('text', 0));
    expect(await owner.ok('reload')).toBe('idle_stop_sec: new settings applied');
    await reaches(owner, 'task say', 'running');
    expect(await part(owner, 'task say')).toMatchObject({ restarts: 0, lastExit: null });
  });

  test.runIf(requires('system-ffmpeg'))(
    'a first submit starts no ffmpeg executor; a session does',
    async ({ owner }) => {
      await owner.ok('submit', '--wait', '--', 'true');
      expect(await part(owner, 'executor ffmpeg')).toMatchObject({ phase: 'standby', pid: null });
      const announced = Object.keys((await ffmpegOf(owner)).tasks).sort();
      const task = 'reelbolt.video.compile.v1';
      const { dir } = await owner.ask((client) => client.openSession({ sessionId: 's', task }));
      const job = await owner.enqueue(task, { op: 'list', args: {}, session: { dir } }, { sessionId: 's' });
      expect(await owner.ended(job)).toMatchObject({ state: 'completed', attempt: 1 });
      expect(Object.keys((await ffmpegOf(owner)).tasks).sort()).toEqual(announced);
    },
  );

  test.runIf(requires('system-ffmpeg') && requires('bubblewrap'))(
    'a sandbox that breaks meanwhile is a fault until it works again',
    async ({ owner }) => {
      const install = (name: string, script: string) => owner.write(`bin/${name}`, `#!/bin/sh\n${script}\n`, 0o755);
      install('setpriv', 'exit 1');
      install('bwrap', 'exec bwrap "$@"');
      const env = `env = { REELHOST_SANDBOX_PATH = "${owner.dir}/bin" }`;
      owner.configure(`idle_stop_sec = 1\n[[executor]]\nname = "ffmpeg"\n${env}\n`);
      const draw = (file: string) =>
        owner.run('run', '--', 'ffmpeg', '-f', 'lavfi', '-i', 'color', '-frames:v', '1', file);
      expect(await draw('a.png')).toMatchObject({ code: 0 });
      await reaches(owner, 'executor ffmpeg', 'standby');

      install('bwrap', 'exit 1');
      expect(await draw('b.png')).toMatchObject({ code: 4, err: expect.stringContaining('the sandbox cannot start') });
      expect(existsSync(join(owner.dir, 'b.png'))).toBe(false);

      install('bwrap', 'exec bwrap "$@"');
      await eventually(async () => expect(await owner.status()).toMatchObject({ state: 'healthy' }));
      expect((await ffmpegOf(owner)).tasks['reelbolt.video.compile.v1'].attributes.sandbox).toBe('bubblewrap');
    },
  );
});
