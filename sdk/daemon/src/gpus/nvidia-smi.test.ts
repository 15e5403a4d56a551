import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { afterAll, expect, it, vi } from 'vitest';
import { isProcessAlive } from '../platform/processes.js';
import { readListing } from './listing-text.js';
import { gpuQueryOf, NvidiaSmi } from './nvidia-smi.js';

const CARDS = `0, GPU-aa11, NVIDIA GeForce RTX 4090, 24564, 9010, 15084, [N/A]
1, GPU-aa22, NVIDIA GB10, [N/A], [N/A], [N/A], [N/A]
WARNING: infoROM is corrupted at gpu 0000:03:00.0
2, GPU-bb33, NVIDIA A100-SXM4-40GB, 40960, 0, 40000, Enabled
3, GPU-cc44, Tesla V100, PCIe, 16384, 0, 16000, Disabled
`;
const PROGRAMS = 'GPU-aa11, 4242, 9000, /home/me/a, b/python\nGPU-aa22, 7, [N/A], [Not Found]\n';

it('reads sizes that are missing, names with commas, and each card with its programs', () => {
  expect(readListing(CARDS, PROGRAMS, undefined).cards).toEqual([
    {
      ...{ index: '0', name: 'NVIDIA GeForce RTX 4090', totalMib: 24_564, usedMib: 9_010 },
      programs: [{ pid: 4242, mib: 9_000, name: '/home/me/a, b/python' }],
    },
    {
      index: '1',
      name: 'NVIDIA GB10',
      totalMib: null,
      usedMib: null,
      programs: [{ pid: 7, mib: null, name: '[Not Found]' }],
    },
    { index: '3', name: 'Tesla V100, PCIe', totalMib: 16_384, usedMib: 0, programs: [] },
  ]);
});

// The rules are those of CUDA's programming guide, under "CUDA Environment Variables".
it.each([
  ['3,0', '0,3'],
  ['GPU-cc,GPU-aa22', '1,3'],
  ['0,-1,1', '0'],
  ['GPU-aa,3', ''],
  ['', ''],
  ['2', ''],
])('CUDA_VISIBLE_DEVICES=%j leaves the cards %j', (visible, indices) => {
  const { cards, whyNone } = readListing(CARDS, '', visible);
  expect(cards.map(({ index }) => index).join()).toBe(indices);
  if (indices === '') expect(whyNone).toMatch(visible === '2' ? /MIG mode/ : /CUDA_VISIBLE_DEVICES/);
});

it('keeps the name of any program', () => {
  const name = fc.array(fc.stringMatching(/^[\w/.[\]-]+$/), { minLength: 1 }).map((parts) => parts.join(', '));
  fc.assert(
    fc.property(name, (text) => readListing(CARDS, `GPU-aa11, 1, 2, ${text}`, '0').cards[0].programs[0].name === text),
  );
});

const dir = mkdtempSync(join(tmpdir(), 'rh-smi-'));
afterAll(() => rmSync(dir, { recursive: true }));

function queryOf(script) {
  writeFileSync(join(dir, 'nvidia-smi'), `#!/bin/sh\n${script}\n`, { mode: 0o700 });
  return gpuQueryOf({ PATH: `.:${dir}` });
}

it.each([
  ['echo No devices were found; exit 6', { kind: 'answered', cards: [] }],
  ['echo Failed to initialize NVML; exit 18', { cause: 'nvidia-smi exited with code 18: Failed to initialize NVML' }],
  ['kill -SEGV $$', { cause: 'nvidia-smi was ended by SIGSEGV' }],
])('reports the end of: %s', async (script, listing) => {
  expect(await new NvidiaSmi().list(queryOf(script))).toMatchObject(listing);
});

it('reports a program that has been removed', async () => {
  expect(await new NvidiaSmi().list({ nvidia_smi: join(dir, 'gone') })).toMatchObject({
    cause: expect.stringContaining('ENOENT'),
  });
});

it('kills a query that hangs, with its children, and then asks again', async () => {
  const smi = new NvidiaSmi(1_000);
  const hung = await smi.list(queryOf(`sleep 600 & echo $! > ${dir}/pid; wait`));
  expect(hung.cause).toBe('nvidia-smi has not answered within 1 s');
  const query = queryOf('exit 6');
  await vi.waitFor(async () => {
    expect(isProcessAlive(Number(readFileSync(join(dir, 'pid'), 'utf8')))).toBe(false);
    expect((await smi.list(query)).kind).toBe('answered');
  }, 30_000);
});
