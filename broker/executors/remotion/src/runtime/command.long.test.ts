import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { describeWithEngine, ENGINE, testDocker } from '../box/box.test-kit.js';
import { runRuntime } from './command.js';

let said: string;
beforeEach(() => {
  said = '';
  for (const stream of [process.stdout, process.stderr])
    vi.spyOn(stream, 'write').mockImplementation((text) => {
      said += String(text);
      return true;
    });
});
afterEach(() => vi.restoreAllMocks());

it.each([
  [[], "missing required argument 'action'"],
  [['biuld'], 'Allowed choices are build, show, remove.'],
  [['build', 'now'], 'too many arguments'],
  [['show', '--color'], "unknown option '--color'"],
])('the invalid command line %j prints its error and points to the help', async (argv, mistake) => {
  expect(await runRuntime(argv)).toBe(2);
  expect(said).toMatch(/^reelhost: .+\n\(see: reelhost runtime --help\)\n$/);
  expect(said).toContain(mistake);
});

it('the help lists the right command lines', async () => {
  expect(await runRuntime(['--help'])).toBe(0);
  for (const name of ['build', 'show', 'remove']) expect(said).toContain(`reelhost runtime ${name}`);
});

it('without an engine each command says so', async () => {
  for (const name of ['build', 'show', 'remove']) {
    expect(await runRuntime([name, '--engine', '/nowhere/docker.sock', '--yes'])).toBe(78);
    expect(said).toContain('there is no container engine at /nowhere/docker.sock');
  }
});

describeWithEngine('with a real engine', () => {
  const repo = `reelhost-try-${process.pid}`;
  const image = `${repo}:2`;
  const run = (...argv: string[]) => runRuntime([...argv, '--engine', ENGINE, '--image', image]);

  it('a name that no image can have is refused in one sentence', async () => {
    expect(await runRuntime(['show', '--engine', ENGINE, '--image', 'a:b:c'])).toBe(78);
    expect(said).toContain('reelhost runtime: the container engine refused (400): invalid reference format');
  });

  it('remove accepts an image that is named by its digest', async () => {
    expect(await runRuntime(['remove', '--engine', ENGINE, '--image', `${repo}@sha256:${'a'.repeat(64)}`])).toBe(0);
    expect(said).toContain('removed 0 images');
  });

  it('nothing is built unless the license is accepted', async () => {
    expect(await run('build')).toBe(2);
    expect(said).toContain('https://www.remotion.dev/license');
    expect(await run('show')).toBe(78);
  });

  it('a build that fails names the cause, leaves no image to use, and what it left can be removed', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'reelhost-root-'));
    await writeFile(join(folder, 'hello'), 'no system at all');
    expect(await run('build', '--yes', '--from-folder', folder)).toBe(78);
    await rm(folder, { recursive: true });
    expect(said).toMatch(/the image cannot be built: .*\/bin\/sh/);
    expect(await run('show')).toBe(78);
    expect(await run('remove')).toBe(0);
    expect(said).toContain('removed 1 images, 0 containers');
    expect(await testDocker().listImages({ filters: { reference: [`${repo}*`] } })).toEqual([]);
  });
});
