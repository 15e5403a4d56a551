/** The files of `config.d`, as an installer uses them, with real processes. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { eventually, test } from '../../tests/owner.js';
import { upStatusFile } from '../client/state-dir/status-file.js';

const FOLDER = 'home/config/config.d';
const task = (name: string, program = 'echo') => `[[task]]\nname = "${name}"\ncommand = ["${program}", "${name}"]\n`;

test('a faulty file, or one whose program is gone, keeps only its own components down', async ({ owner }) => {
  const path = (name: string) => join(owner.dir, FOLDER, name);
  const parts = async () => Object.keys(await owner.pids());
  owner.write('bin/tool', '#!/bin/sh\necho "$1"\n', 0o700);
  owner.write(`${FOLDER}/gone.toml`, `[[executor]]\nname = "gone"\ncommand = ["/opt/gone/bin/serve"]\n${task('too')}`);
  owner.write(`${FOLDER}/tool.toml`, task('tool', 'tool'));
  await owner.up(task('main'));
  const gone = `${path('gone.toml')}: executor gone: /opt/gone/bin/serve is not a program that this user can run`;
  expect(JSON.parse(await owner.ok('submit', 'tool', '--wait')).stdout).toBe('tool\n');
  expect(await parts()).toEqual(['broker', 'task main', 'task tool']);
  await eventually(async () =>
    expect(await owner.status()).toMatchObject({
      state: 'healthy',
      warnings: [{ code: 'config_file_faulty', message: gone }],
    }),
  );
  const { checks } = JSON.parse((await owner.run('doctor', '--json')).out);
  expect(checks).toContainEqual(expect.objectContaining({ code: 'config', state: 'fail', message: gone }));
  expect(await owner.run('up', '--check')).toMatchObject({ code: 78, err: expect.stringContaining(gone) });

  // Another installer's fault does not fail this reload.
  owner.write(`${FOLDER}/new.toml`, task('new'));
  expect((await owner.status()).warnings[0].message).toBe(`${path('new.toml')} has changed since the host read it`);
  expect(await owner.run('reload')).toEqual({
    code: 0,
    out: 'task new: started\n',
    err: expect.stringContaining(gone),
  });

  owner.write(`${FOLDER}/typo.toml`, `${task('typo')}retrys = 1\n`);
  owner.remove('bin/tool');
  owner.remove(`${FOLDER}/gone.toml`);
  const { code, out, err } = await owner.run('reload', '--wait');
  expect([code, out]).toEqual([4, 'task tool: stopped\n']);
  expect(err).toContain(`${path('typo.toml')} is invalid: task[0].retrys: unknown key`);
  expect(err).toContain(`${path('tool.toml')}: task tool: there is no tool on PATH`);
  expect(err).not.toContain('gone.toml');
  expect(await parts()).toEqual(['broker', 'task main', 'task new']);

  owner.write('bin/tool', '#!/bin/sh\n', 0o700);
  expect((await owner.run('reload')).out).toBe('task tool: started\n');

  // A host of 0.16.0 does not list the drop-ins in its status file.
  const file = upStatusFile(owner.places.stateDir);
  const host = (await owner.status()).up.pid;
  process.kill(host, 'SIGSTOP');
  try {
    await eventually(() => expect(readFileSync(`/proc/${host}/stat`, 'utf8')).toMatch(/\) T /));
    const status = JSON.parse(readFileSync(file, 'utf8'));
    writeFileSync(
      file,
      JSON.stringify({ ...status, version: '0.16.0', source: { ...status.source, dropIns: undefined } }),
    );
    expect(await owner.run('reload')).toMatchObject({
      code: 4,
      err: expect.stringMatching(/config\.d needs .*restart/),
    });
  } finally {
    process.kill(host, 'SIGCONT');
  }
});

test('without config.toml, a host on demand and up both read the folder', async ({ owner }) => {
  owner.write(`${FOLDER}/a.toml`, task('a'));
  expect(await owner.ok('up', '--check')).toContain('it starts: broker, executor ffmpeg, task a');
  expect(JSON.parse(await owner.ok('submit', 'a', '--wait')).stdout).toBe('a\n');
  owner.write(`${FOLDER}/b.toml`, task('b'));
  owner.write(`${FOLDER}/c.toml`, 'not TOML');
  expect(JSON.parse(await owner.ok('submit', 'b', '--wait')).stdout).toBe('b\n');
  expect((await owner.run('submit', 'c', '{}')).err).toContain('c.toml is faulty');
});
