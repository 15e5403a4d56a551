/**
 * Caches the results of probes, so that an executor starts faster. A result is valid until the computer restarts, or
 * until one of these changes: the probed program, the system's libraries, the kernel's settings for user namespaces, or
 * this process's privileges. A failure is never cached. The cache works only on Linux, because it needs the boot id.
 */
import { createHash } from 'node:crypto';
import { closeSync, lstatSync, openSync, readdirSync, readFileSync, readlinkSync, readSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { readOwnedFile } from '@reelhost/daemon/fs/owned-file';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';

const FILE = 'probes.json';
const BOOT_ID = '/proc/sys/kernel/random/boot_id';
/** The kernel settings that decide whether programs may create user namespaces. */
const RULES = [
  '/proc/sys/user/max_user_namespaces',
  '/proc/sys/kernel/unprivileged_userns_clone',
  '/proc/sys/kernel/apparmor_restrict_unprivileged_userns',
];
/** Matches this process's rights in /proc/self/status. They differ between a service manager and a terminal. */
const OWN_RIGHTS = /^(?:Uid|Gid|Groups|Cap\w+|NoNewPrivs|Seccomp\w*):.*$/gm;
/** This file changes when a system library is installed. */
const LIBRARIES = '/etc/ld.so.cache';
const ELF = '\x7fELF';

/** The probe cache. An instance reads the cache file once, and serves one start of the executor. */
export class ProbeMemory {
  readonly #file: string | undefined;
  readonly #known: Readonly<Record<string, unknown>>;
  readonly #answers: Record<string, unknown> = {};
  readonly #system: string;

  /**
   * @param scratch this process's folder. The cache file is beside it, provided that their parent folder is private.
   */
  constructor(scratch: string) {
    const folder = lstatSync(dirname(scratch));
    const isPrivate = folder.uid === process.getuid?.() && (folder.mode & 0o777) === 0o700;
    const boot = textOf(BOOT_ID);
    this.#file = isPrivate && boot !== '' ? join(dirname(scratch), FILE) : undefined;
    this.#known = this.#file === undefined ? {} : read(this.#file);
    const rules = [...RULES.map(textOf), identityOf(LIBRARIES), ...ownRights()];
    this.#system = createHash('sha256')
      .update([boot, ...rules, process.version, ownBuild()].join())
      .digest('hex');
  }

  /**
   * Returns the cached result of a probe of these programs, or runs the probe by calling `ask`. The result `undefined`
   * means that the probe failed.
   */
  async recall<T>(
    question: string,
    programs: readonly string[],
    ask: () => Promise<T | undefined>,
  ): Promise<T | undefined> {
    // Skip the cache for a script, because the program that it starts can change while the script stays the same.
    if (this.#file === undefined || !programs.every(isBinary)) return ask();
    const key = [question, this.#system, ...programs.map(identityOf)].join();
    const answer = Object.hasOwn(this.#known, key) ? (this.#known[key] as T) : await ask();
    if (answer !== undefined) this.#answers[key] = answer;
    return answer;
  }

  /** Writes the new answers to the cache file, and drops those that were made for another state of the system. */
  save(): void {
    const isNew = Object.keys(this.#answers).some((key) => !Object.hasOwn(this.#known, key));
    if (this.#file === undefined || !isNew) return;
    const current = Object.entries(this.#known).filter(([key]) => key.includes(this.#system));
    try {
      writeWhole(this.#file, JSON.stringify({ ...Object.fromEntries(current), ...this.#answers }), { flush: false });
    } catch {
      // Ignore a failed write, as on a full disk. The executor's next start then probes again.
    }
  }
}

function read(file: string): Record<string, unknown> {
  try {
    return JSON.parse(readOwnedFile(file)) as Record<string, unknown>;
  } catch {
    return {};
  }
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'latin1').trim();
  } catch {
    return '';
  }
}

function ownRights(): string[] {
  const status = textOf('/proc/self/status').match(OWN_RIGHTS) ?? [];
  if (status.length === 0) return [];
  const namespaces = readdirSync('/proc/self/ns').map((name) => readlinkSync(`/proc/self/ns/${name}`));
  return [...status, textOf('/proc/self/attr/current'), ...namespaces];
}

function identityOf(path: string): string {
  const seen = statSync(path, { bigint: true, throwIfNoEntry: false });
  return seen === undefined ? '' : [path, seen.dev, seen.ino, seen.size, seen.mtimeNs, seen.ctimeNs].join(':');
}

/** Identifies this build of reelhost, because another release may run or evaluate its probes differently. */
function ownBuild(): string {
  return identityOf(fileURLToPath(import.meta.url));
}

function isBinary(path: string): boolean {
  try {
    const file = openSync(path, 'r');
    try {
      const head = Buffer.alloc(ELF.length);
      readSync(file, head, 0, head.length, 0);
      return head.toString('latin1') === ELF;
    } finally {
      closeSync(file);
    }
  } catch {
    return false;
  }
}
