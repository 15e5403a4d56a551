import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { expect, it, onTestFinished } from 'vitest';
import { parseCpuList, preferredCpus } from './cpus.js';

it("reads the kernel's CPU lists", () => {
  expect(parseCpuList('10,2-4,3\n')).toEqual([2, 3, 4, 10]);
  for (const text of ['', '3-1', '1,', 'all', '0-99999999']) expect(() => parseCpuList(text)).toThrow(/such as/);
});

it('fills physical cores first, skips offline CPUs, and ignores the topology of the host for a VM', () => {
  const folder = mkdtempSync(`${tmpdir()}/reelhost-cpus-`);
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(`${folder}/online`, '0-1,4-5');
  for (const cpu of [0, 1, 4, 5]) {
    mkdirSync(`${folder}/cpu${cpu}/topology`, { recursive: true });
    writeFileSync(`${folder}/cpu${cpu}/topology/thread_siblings_list`, cpu < 2 ? '0-1' : '4-5');
  }
  expect(preferredCpus({ containerMode: 'rootful', cores: 4 }, folder)).toEqual([4, 0, 5, 1]);
  expect(preferredCpus({ containerMode: 'vm', cores: 2 }, folder)).toEqual([1, 0]);
});
