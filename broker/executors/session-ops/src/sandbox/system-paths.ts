/**
 * Lists the parts of the system that every confined program may read. All sandbox mechanisms share these lists, so that
 * a program behaves alike in each.
 */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** The folders of shared libraries on Linux. */
export const LIBRARY_FOLDERS: readonly string[] = [
  '/usr/lib',
  '/usr/lib32',
  '/usr/lib64',
  '/usr/libexec',
  '/lib',
  '/lib32',
  '/lib64',
  '/usr/local/lib',
  '/usr/local/lib64',
];

/** The data that the loader and the libraries read on Linux. Any of it may be missing. */
export const SYSTEM_DATA: readonly string[] = [
  '/etc/ld.so.cache',
  '/etc/ld.so.conf',
  '/etc/ld.so.conf.d',
  '/etc/alternatives',
  '/usr/share/fonts',
  // Encoders size their thread pools from the CPU topology in these folders. x265 with libnuma makes no pool if it
  // finds no NUMA node.
  '/sys/devices/system/cpu',
  '/sys/devices/system/node',
  '/sys/kernel/mm/transparent_hugepage',
];

/** The folders in which package managers keep programs together with their libraries. They hold nothing private. */
export const STORES: readonly string[] = ['/nix/store', '/gnu/store', '/home/linuxbrew/.linuxbrew'];

/** Returns the package store that holds `program`, or else the library folders beside its `bin`. */
export function librariesOf(program: string): string[] {
  const store = STORES.find((each) => program.startsWith(`${each}/`));
  if (store !== undefined) return [store];
  const beside = ['lib', 'lib64'].map((name) => join(dirname(dirname(program)), name));
  return beside.filter((path) => !LIBRARY_FOLDERS.includes(path) && existsSync(path));
}
