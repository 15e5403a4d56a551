/**
 * Sends a task's `stop_signal`. When the task begins to stop, each job's program gets that signal once, so that it can
 * save its work. The job's other processes get none, because the program may need those processes while it saves, as a
 * trainer needs its data loaders.
 */
import { hasProcessEnded, processMark } from '@reelhost/daemon/platform/processes';
import { kill } from '@reelhost/session-ops/process/marker';
import type { ProcessTree } from '@reelhost/session-ops/process/process-tree';

export class StopSignal {
  readonly #signal: NodeJS.Signals;
  readonly #senders = new Set<() => void>();
  #isStopping = false;

  constructor(signal: NodeJS.Signals) {
    this.#signal = signal;
  }

  /** Signals the programs that run, and any that is still being started. Only the first call counts. */
  send(): void {
    this.#isStopping = true;
    for (const send of this.#senders) send();
    this.#senders.clear();
  }

  /** Registers a program that has just started. Returns a function that removes it. */
  register(pid: number, tree: ProcessTree, onSent: (signal: NodeJS.Signals) => void): () => void {
    const mark = processMark(pid);
    const send = (): void => {
      // Skip a program that a cancel or timeout has signalled already. Also skip one that has exited, so that its job
      // keeps its result and does not count as interrupted.
      if (tree.isTerminating === true || hasProcessEnded(pid, mark)) return;
      if (kill(pid, this.#signal)) onSent(this.#signal);
    };
    if (this.#isStopping) send();
    else this.#senders.add(send);
    return () => void this.#senders.delete(send);
  }
}
