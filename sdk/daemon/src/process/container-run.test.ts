import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { type ContainerOwner, type ContainerRun, containerRunOf, killContainer } from './container-run.js';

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

/** Like Podman, it lists a container that is not `running` only with `--all`. The file `containers` has its rows. */
const PODMAN = `#!/bin/sh
[ "$1" != kill ] || { echo "$*" >killed; exit; }
while read -r id state label; do
  case "$*" in *"label=$label"*) ;; *) continue ;; esac
  case "$state $*" in running* | *--all*) echo "$id" ;; esac
done <containers`;

it.each(['running', 'stopping'])('kills its container that is %s, and not that of another job', async (state) => {
  const cwd = mkdtempSync(join(tmpdir(), 'rh-kill-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const program = join(cwd, 'podman');
  const [own, other] = ['a', 'b'].map((id) => runOf(`${program} run image`, { id }));
  writeFileSync(program, PODMAN, { mode: 0o700 });
  writeFileSync(join(cwd, 'containers'), `own ${state} ${own.label}\nother ${state} ${other.label}\n`);
  killContainer({ ...own, cwd });
  await vi.waitFor(() => expect(readFileSync(join(cwd, 'killed'), 'utf8')).toBe('kill own\n'), 10_000);
});
