/**
 * Chooses the CPUs that a job is pinned to. The same job always gets the same ones, so that its runs can be compared.
 */
import { readFileSync } from 'node:fs';
import type { FoundEngine } from '@reelhost/containers/find';

/** Parses a CPU list in the kernel's format, such as `2-5,7`. */
export function parseCpuList(text: string): number[] {
  const cpus = new Set<number>();
  for (const part of text.trim().split(',')) {
    const [, first, last = first] = /^(\d{1,4})(?:-(\d{1,4}))?$/.exec(part) ?? [];
    if (!(Number(first) <= Number(last))) throw new Error(`is a list such as 2-5,7, not "${text}"`);
    for (let cpu = Number(first); cpu <= Number(last); cpu += 1) cpus.add(cpu);
  }
  return [...cpus].sort((a, b) => a - b);
}

/**
 * Returns the container engine's CPUs in order of preference. One thread of each physical core comes before any second
 * thread, and higher numbers come first, because CPU 0 serves the most interrupts. The numbers are read from sysfs
 * where possible, because they have gaps when SMT is off.
 */
export function preferredCpus(
  { containerMode, cores }: Pick<FoundEngine, 'containerMode' | 'cores'>,
  folder: string = '/sys/devices/system/cpu',
): number[] {
  const listed = (file: string): number[] | undefined => {
    try {
      return containerMode === 'vm' ? undefined : parseCpuList(readFileSync(`${folder}/${file}`, 'utf8'));
    } catch {
      return undefined;
    }
  };
  return (listed('online') ?? Array.from({ length: cores }, (_, cpu) => cpu))
    .map((cpu) => ({ cpu, thread: listed(`cpu${cpu}/topology/thread_siblings_list`)?.indexOf(cpu) ?? 0 }))
    .sort((a, b) => a.thread - b.thread || b.cpu - a.cpu)
    .map(({ cpu }) => cpu);
}
