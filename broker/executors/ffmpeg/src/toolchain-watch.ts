/**
 * Keeps the toolchain (ffmpeg, ffprobe, the fonts and the sandbox) usable while the executor runs.
 *
 * Systems clean temporary folders, so missing scratch files are recreated before each job and each program. If ffmpeg
 * or its sandbox cannot start, the watch reports a fault of the host, and retries `openToolchain` until it works. A
 * sandbox that is weaker than the previous one is never accepted.
 */

import { existsSync, lstatSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { backoffMs } from '@reelhost/daemon/backoff';
import { removeTree } from '@reelhost/daemon/fs/folder-tree';
import { claimPrivateFolder, hasSpace } from '@reelhost/daemon/fs/temporary-folder';
import { type ExecutorFault, sandboxStrength } from '@reelhost/daemon/host/executor-fault';
import { openScratch } from '@reelhost/session-ops/process/scratch';
import { FONT_FOLDER } from './font-folder.js';
import { sandboxAdvice } from './probe/advice.js';
import { askFfmpeg } from './probe/capabilities.js';
import { ProgramsMissing } from './probe/programs.js';
import { noSandbox, type Sandbox } from './sandbox/sandbox.js';
import { SandboxMissing } from './sandbox/select.js';
import {
  hasSelfTestTimedOut,
  openToolchain,
  sandboxReasons,
  type Toolchain,
  type ToolchainRequest,
} from './toolchain.js';

/**
 * The delay before the first check of the toolchain. It is short, because the executor's start may have relied on a
 * cached self-test.
 */
const FIRST_CHECK_MS = 30_000;
/** The interval between checks of a working toolchain, so that an idle host notices a fault too. */
const CHECK_MS = 15 * 60_000;
/** The backoff between attempts to recover from a fault. */
const RETRY = { firstMs: 1_000, maxMs: 30_000 };

export interface ToolchainListener {
  /**
   * Whether an exclusive job holds the host. The periodic check is then skipped, because it would disturb a benchmark.
   */
  isHostTaken(): Promise<boolean>;
  /** Receives a fault. `isNew` is false if there already was one, as after each failed attempt to recover. */
  faulted(fault: ExecutorFault, isNew: boolean): void;
  /** Receives the new toolchain after a recovery. `ended` is the fault that is now over, if there was one. */
  reopened(toolchain: Toolchain, ended: ExecutorFault | undefined): void;
}

export class ToolchainWatch {
  #scratch: string;
  #scratchFiles: readonly string[];
  #fault: ExecutorFault | undefined;
  #queue: Promise<void> = Promise.resolve();
  #timer: NodeJS.Timeout | undefined;
  #isClosed = false;

  /**
   * @param request must have no probe cache (`memory`), because a cached self-test proves nothing after a fault
   * @param minStrength the strength of the sandbox that the executor had before it went on standby
   */
  constructor(
    private toolchain: Toolchain,
    private readonly request: ToolchainRequest,
    private readonly listener: ToolchainListener,
    private readonly minStrength = 0,
  ) {
    this.#scratch = request.scratch;
    this.#scratchFiles = readdirSync(request.scratch);
    this.#checkIn(FIRST_CHECK_MS);
    this.#accepts(toolchain);
  }

  get fault(): ExecutorFault | undefined {
    return this.#fault;
  }

  /**
   * Restores the toolchain if necessary, so call it before a job or a program. It starts no process while the scratch
   * files exist and there is no fault.
   * @returns the fault that keeps the job from running
   */
  async prepare(): Promise<ExecutorFault | undefined> {
    return this.#isIntact() ? undefined : this.check();
  }

  /** Tests whether ffmpeg starts in its sandbox, or tries to recover from a fault. @returns the fault that remains */
  async check(): Promise<ExecutorFault | undefined> {
    this.#queue = this.#queue
      .then(() => (this.#isIntact() ? this.#tryStart() : this.#reopen()))
      .catch((error: Error) => this.report(faultOf(error)));
    await this.#queue;
    return this.#fault;
  }

  report(fault: ExecutorFault): void {
    if (this.#isClosed) return;
    const isNew = this.#fault === undefined;
    this.#fault = fault;
    this.listener.faulted(fault, isNew);
    if (isNew) this.#checkIn(RETRY.firstMs);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    await this.#queue;
    if (this.#ownsScratch()) await removeTree(this.#scratch);
  }

  #checkIn(delayMs: number, retries = 0): void {
    clearTimeout(this.#timer);
    if (this.#isClosed) return;
    const timer = setTimeout(async () => {
      // While npm replaces the installation, the sandbox lacks its fonts. That is no fault, because jobs wait for them.
      const isSkipped =
        (await this.listener.isHostTaken()) ||
        this.#isClosed ||
        (this.#fault === undefined && !existsSync(FONT_FOLDER));
      const fault = isSkipped ? this.#fault : await this.check();
      // Schedule the next check, unless a new fault has already set another timer.
      if (this.#timer !== timer) return;
      if (fault === undefined) this.#checkIn(CHECK_MS);
      else this.#checkIn(backoffMs(RETRY, retries + 1), retries + 1);
    }, delayMs);
    this.#timer = timer;
  }

  #isIntact(): boolean {
    if (this.#fault !== undefined || !this.#ownsScratch()) return false;
    return this.#scratchFiles.every((name) => existsSync(join(this.#scratch, name)));
  }

  /**
   * Whether the scratch folder exists and belongs to this user. If the system has removed it, another user may have
   * created a folder with the same name.
   */
  #ownsScratch(): boolean {
    const seen = existsSync(this.#scratch) ? lstatSync(this.#scratch, { throwIfNoEntry: false }) : undefined;
    return seen?.isDirectory() === true && seen.uid === process.getuid?.();
  }

  /**
   * Recreates the scratch folder at its old path, because running jobs use that path. Returns false if the location is
   * no longer private or lacks space.
   */
  #remakeScratch(): boolean {
    const isOurs = (folder: string): boolean => claimPrivateFolder([folder]) !== undefined;
    const base = dirname(this.#scratch);
    return isOurs(base) && hasSpace(base) && isOurs(this.#scratch);
  }

  async #tryStart(): Promise<void> {
    const { programs, environment, home, sandbox } = this.toolchain;
    const problemIn = async (by: Sandbox): Promise<string | undefined> => {
      const question = { ...this.request, ffmpeg: programs.ffmpeg, sandbox: by, environment, folder: home };
      const answer = await askFfmpeg(question, ['-version']);
      // A timeout is no fault, because the host may only be overloaded.
      return answer.kind === 'failed' ? answer.reason : undefined;
    };
    const inside = await problemIn(sandbox);
    if (inside === undefined) return;
    const outside = sandbox.name === 'none' ? inside : await problemIn(sandbox.outside ?? noSandbox);
    this.report(outside === undefined ? sandboxFault(inside) : programFault('ffmpeg', outside));
  }

  /** Returns false, and reports a fault, if the sandbox of `found` is weaker than an earlier one. */
  #accepts(found: Toolchain): boolean {
    const needed = Math.max(this.minStrength, sandboxStrength(this.toolchain.sandbox));
    if (sandboxStrength(found.sandbox) >= needed) return true;
    // After a timeout, advise waiting, because the executor retries by itself. The usual advice to restart it would
    // make it accept the weaker sandbox.
    const fix = hasSelfTestTimedOut(found) ? 'wait until the host is less busy' : undefined;
    this.report(sandboxFault(sandboxReasons(found).join('; '), fix));
    return false;
  }

  async #reopen(): Promise<void> {
    if (!this.#ownsScratch() && !this.#remakeScratch()) this.#scratch = await openScratch('ffmpeg');
    const mode = this.request.mode === 'off' ? 'off' : 'auto';
    const found = await openToolchain({ ...this.request, scratch: this.#scratch, mode });
    if (!this.#accepts(found)) return;
    const ended = this.#fault;
    this.toolchain = found;
    this.#scratchFiles = readdirSync(this.#scratch);
    this.#fault = undefined;
    if (!this.#isClosed) this.listener.reopened(found, ended);
  }
}

export function programFault(program: 'ffmpeg' | 'ffprobe', reason: string): ExecutorFault {
  const fix = 'install ffmpeg again; work resumes automatically';
  return { code: `${program}_unavailable`, message: `${program} cannot start: ${reason}`, fix };
}

/**
 * Returns the fault of an executor that could not open its first toolchain. The error's message already says what to
 * install.
 */
export function startFault(error: Error): ExecutorFault | undefined {
  const fix = 'work resumes automatically once that is fixed; "reelhost doctor" checks it';
  if (error instanceof ProgramsMissing) return { ...programFault('ffmpeg', error.message), fix };
  return error instanceof SandboxMissing ? { ...sandboxFault(error.message), fix } : undefined;
}

function sandboxFault(
  reason: string,
  fix = `it worked before, so undo what has changed, or ${sandboxAdvice()}`,
): ExecutorFault {
  return {
    code: 'sandbox_unavailable',
    message: `the sandbox cannot start: ${reason}`,
    fix: `${fix}; work resumes automatically`,
  };
}

function faultOf(error: Error): ExecutorFault {
  if (error instanceof ProgramsMissing) return programFault('ffmpeg', error.message);
  return sandboxFault(error.message, 'check that the temporary folder exists and has free space');
}
