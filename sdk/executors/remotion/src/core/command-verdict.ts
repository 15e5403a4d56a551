/**
 * Why a command in the box failed: for want of memory, of room on a disk, or of shared memory. The kernel tells the first.
 * A program that met a full disk may have tidied up, so its own words count too. A project that lies there only misleads
 * itself.
 */

/** What is known of a command that ended by itself. */
export interface CommandFacts {
  readonly exitCode: number;
  /** The kernel killed one of its processes. */
  readonly ranOutOfMemory: boolean;
  readonly saysNoSpace: boolean;
  readonly saysNoSharedMemory: boolean;
  /** What is free in the workspace now. */
  readonly freeBytes: number;
  readonly freeFiles: number;
}

/** An error of the op. `reason` goes into its details. The message of a `memory_limit` follows the words that say so. */
export interface CommandProblem {
  readonly code: 'memory_limit' | 'disk_full';
  readonly reason: 'memory' | 'shared_memory' | 'workspace' | 'workspace_or_tmp';
  readonly message: string;
}

/** 128 + SIGBUS: a page of shared memory could not be had. 128 + SIGXFSZ: a file met its limit. */
const BUS_ERROR = 135;
const FILE_TOO_LARGE = 153;
/** Less than this is no room. */
const PAGE_BYTES = 4_096;

export const WORKSPACE_FULL: CommandProblem = {
  code: 'disk_full',
  reason: 'workspace',
  message: 'the workspace is full; remove files that are no longer needed',
};

/** @returns undefined when the exit code says enough */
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

/** Enough for a line that was cut in two. */
const CARRIED = 300;
const MAX_READ = 64 * 1024 ** 2;
/**
 * Errors as Node and other programs print them. A compiler shows lines of the project, and those may name the same
 * errors: then the op must answer with the compiler's output.
 */
const NO_SPACE =
  /ENOSPC: no space left on device, \w|: no space left on device(?: \([^\n)]{1,20}\))?\s*$|\bkind: StorageFull\b/im;
const NO_SHARED_MEMORY =
  /: No space left on device(?<=\/dev\/shm[^\n]{0,230})|\bBus error(?: \(core dumped\))?\s*$|\bsignal "?SIGBUS\b/m;

/** Reads what a command says about room. */
export class SpaceHints {
  saysNoSpace = false;
  saysNoSharedMemory = false;
  #carried = '';
  #read = 0;

  /** The next output, one character per byte. */
  add(text: string): void {
    if (this.#read > MAX_READ) return;
    this.#read += text.length;
    const all = this.#carried + text;
    this.saysNoSpace ||= NO_SPACE.test(all);
    this.saysNoSharedMemory ||= NO_SHARED_MEMORY.test(all);
    this.#carried = all.slice(-CARRIED);
  }
}
