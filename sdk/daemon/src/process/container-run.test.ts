import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { type ContainerOwner, type ContainerRun, containerRunOf } from './container-run.js';

function runOf(line: string, owner: Partial<ContainerOwner> = {}): ContainerRun | undefined {
  const [program = '', ...argv] = line.split(' ');
  return containerRunOf({ program, argv, cwd: '/', env: {} }, { stateDir: '/', kind: 'job', id: 'a', ...owner });
}

it.each([
  ['docker run --rm image run', 'run --label LABEL --rm image run'],
  ['/usr/bin/podman container run image', 'container run --label LABEL image'],
])('adds only a label to %s', (line, expected) => {
  const { argv, label } = runOf(line);
  expect(argv.join(' ')).toBe(expected.replace('LABEL', label));
});

it.each([
  'docker',
  'docker container',
  'docker exec run',
  'docker compose run app',
  'docker --context gpu run image',
  'sudo docker run image',
  'npm run build',
])('leaves %s as it is', (line) => {
  expect(runOf(line)).toBeUndefined();
});

it('gives each owner on each host one label, even if two state directories have the same path', () => {
  const dir = mkdtempSync(join(tmpdir(), 'rh-label-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const stateDir = join(dir, 'state');
  const label = (owner = {}): string => runOf('docker run image', { stateDir, ...owner }).label;
  mkdirSync(stateDir);
  symlinkSync(stateDir, join(dir, 'link'));
  const labels = [label(), label({ id: 'b' }), label({ kind: 'executor' }), label({ stateDir: dir })];
  expect(label({ stateDir: join(dir, 'link') })).toBe(labels[0]);
  renameSync(stateDir, join(dir, 'other'));
  mkdirSync(stateDir);
  expect(new Set([...labels, label()]).size).toBe(5);
});
