/**
 * Decides whether a command failed for lack of memory, disk space or shared memory. The kernel reports a lack of
 * memory. For the other two, the command's output is searched as well, because a program that hit a full disk may have
 * deleted its files before it exited. A project can fake that output, but this only changes its own error.
 */

/** What is known of a command that ended by itself. */
export interface CommandFacts {
  readonly exitCode: number;
  /** Whether the kernel killed one of its processes for lack of memory. */
  readonly ranOutOfMemory: boolean;
  readonly saysNoSpace: boolean;
  readonly saysNoSharedMemory: boolean;
  /** What is free in the workspace now. */
  readonly freeBytes: number;
  readonly freeFiles: number;
}

/** An op's error. `reason` goes into its details. A `memory_limit` message gets a prefix that says "out of memory". */
export interface CommandProblem {
  readonly code: 'memory_limit' | 'disk_full';
  readonly reason: 'memory' | 'shared_memory' | 'workspace' | 'workspace_or_tmp';
  readonly message: string;
}

/** The exit codes for SIGBUS, when shared memory runs out, and for SIGXFSZ, when a file reaches its size limit. */
const BUS_ERROR = 135;
const FILE_TOO_LARGE = 153;
/** A workspace with less free space than this counts as full. */
const PAGE_BYTES = 4_096;

export const WORKSPACE_FULL: CommandProblem = {
  code: 'disk_full',
  reason: 'workspace',
  message: 'the workspace is full; remove files that are no longer needed',
};

/** Returns the resource that a failed command ran out of, or undefined if it succeeded or none did. */
export function commandProblem(facts: CommandFacts): CommandProblem | undefined {
  const { exitCode, freeBytes, freeFiles } = facts;
  if (exitCode === 0) return undefined;
  if (facts.ranOutOfMemory) {
    const message = 'its container may have no more; render fewer frames at a time';
    return { code: 'memory_limit', reason: 'memory', message };
  }
  if (facts.saysNoSharedMemory || exitCode === BUS_ERROR) {
    const message = 'the shared memory in /dev/shm is used up; render fewer frames at a time';
    return { code: 'memory_limit', reason: 'shared_memory', message };
  }
  if (freeBytes < PAGE_BYTES || freeFiles <= 0) return WORKSPACE_FULL;
  if (facts.saysNoSpace || exitCode === FILE_TOO_LARGE) {
    const message = 'the command met a full disk: the workspace or /tmp has too little room for what it writes';
    return { code: 'disk_full', reason: 'workspace_or_tmp', message };
  }
  return undefined;
}

/** How many characters of earlier output are searched again, to match a line that is split across two chunks. */
const CARRIED = 300;
const MAX_READ = 64 * 1024 ** 2;
/**
 * These patterns match only complete error messages, as Node and other programs print them. A looser match could hit a
 * source line that a compiler quotes, and the op would then report a full disk instead of the compiler's output.
 */
const NO_SPACE =
  /ENOSPC: no space left on device, \w|: no space left on device(?: \([^\n)]{1,20}\))?\s*$|\bkind: StorageFull\b/im;
const NO_SHARED_MEMORY =
  /: No space left on device(?<=\/dev\/shm[^\n]{0,230})|\bBus error(?: \(core dumped\))?\s*$|\bsignal "?SIGBUS\b/m;

/** Scans a command's output for errors about disk space and shared memory. */
export class SpaceHints {
  saysNoSpace = false;
  saysNoSharedMemory = false;
  #carried = '';
  #read = 0;

  /** Scans the next piece of output, decoded with one character per byte. */
  add(text: string): void {
    if (this.#read > MAX_READ) return;
    this.#read += text.length;
    const all = this.#carried + text;
    this.saysNoSpace ||= NO_SPACE.test(all);
    this.saysNoSharedMemory ||= NO_SHARED_MEMORY.test(all);
    this.#carried = all.slice(-CARRIED);
  }
}
