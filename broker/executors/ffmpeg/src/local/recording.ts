/**
 * Stops the ffmpeg of a recording as Ctrl-C stops a bare one, so that it completes its files. An ordinary stop would end
 * the sandbox at once, and leave an MP4 file without its index. @reelhost/daemon/encodes/recordings keeps the files.
 */
import type { Socket } from 'node:net';
import { dirname } from 'node:path';
import type { Recording } from '@reelhost/daemon/encodes/recordings';
import { liesOnMount } from '@reelhost/daemon/platform/mounts';
import { SAVE_MS } from '@reelhost/protocol/internal';
import { abortReason } from '@reelhost/session-ops/ops/op';
import { livingMembers, type ProcessTree, processTable } from '@reelhost/session-ops/process/process-tree';
import type { ProgramEnd, ProgramRequest } from '@reelhost/session-ops/process/program';
import type { WorkHold } from '@reelhost/session-ops/process/work-hold';
import type { LocalNames } from './local-names.js';
import { existing } from './work-folder.js';

/** @param outputs the absolute paths of the command's outputs. There must be one at least */
export function recordingOf(jobId: string, names: LocalNames, outputs: readonly string[]): Recording {
  const folders = outputs.map((path) => existing(dirname(path)));
  let [base = '/'] = folders;
  while (!folders.every((folder) => liesOnMount(folder, base))) base = dirname(base);
  const stamp = new Date().toISOString().replace(/[-:]|\.\d+/g, '');
  return { name: `recording-${stamp}-${jobId.slice(0, 8)}`, base, names };
}

/** Passes a stop of the job on to ffmpeg alone, and to its whole process tree only after a delay. */
export class RecordingStop {
  readonly #overdue = new AbortController();
  /** Run the program with this signal instead of the job's. */
  readonly signal: AbortSignal = this.#overdue.signal;
  #running: { readonly tree: ProcessTree; readonly stdin: Socket | number | undefined } | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(
    private readonly job: AbortSignal,
    private readonly hold: WorkHold,
  ) {}

  /** @throws TaskError if the job was stopped, even if ffmpeg has then exited with 0 */
  async around<Sinks extends Pick<ProgramRequest, 'stdio' | 'onStarted'>>(
    sinks: Sinks,
    start: (sinks: Sinks) => Promise<ProgramEnd>,
  ): Promise<ProgramEnd> {
    const onStarted = (tree: ProcessTree): void => {
      this.#running = { tree, stdin: sinks.stdio?.stdin };
      sinks.onStarted?.(tree);
    };
    const stop = (): void => this.#stop();
    this.#throwIfStopped();
    this.job.addEventListener('abort', stop, { once: true });
    try {
      const end = await start({ ...sinks, onStarted });
      this.#throwIfStopped();
      return end;
    } finally {
      this.job.removeEventListener('abort', stop);
      clearTimeout(this.#timer);
    }
  }

  #stop(): void {
    const abort = (): void => this.#overdue.abort(this.job.reason);
    if (this.#running === undefined) return abort();
    const { tree, stdin } = this.#running;
    this.#timer = setTimeout(abort, SAVE_MS);
    this.hold.exempt(tree);
    // ffmpeg is the process without children, because a sandbox's own processes are its ancestors.
    const parents = new Set([...processTable().values()].map(({ parent }) => parent));
    for (const pid of livingMembers(tree).filter((each) => !parents.has(each))) terminate(pid);
    // ffmpeg handles the signal only when its read returns. `reelhost run` answers this by ending the input.
    if (typeof stdin === 'object') stdin.end();
  }

  #throwIfStopped(): void {
    if (this.job.aborted) throw abortReason(this.job);
  }
}

function terminate(pid: number): void {
  try {
    process.kill(pid, 'SIGTERM');
  } catch {
    // It has just ended.
  }
}
