/** Counts the files of a watched folder while the output folder is missing. It records and reports nothing. */
import { Backlog } from '../jobs/backlog.js';
import { Reporter } from '../reporter.js';
import type { Setup } from '../setup.js';
import type { LeftFiles } from './left-files.js';

class SilentReporter extends Reporter {
  override report(): void {}
}

export class OutageCount {
  #backlog: Backlog | undefined;
  #key = '';

  constructor(private readonly left: LeftFiles) {}

  /**
   * Call it at each poll of an outage. It never rejects. If the folder cannot be listed, the last count stays.
   * @param isOutMissing whether the outage is only that of the output folder
   */
  async update(setup: Setup, running: ReadonlySet<string>, isOutMissing: boolean): Promise<void> {
    await this.left.dropCompleted();
    const isUnmounted = (): boolean => this.left.unmountedReason(setup.folder) !== undefined;
    const ended = this.left.ended();
    // Read the watch's records again after a job's end, and when a symbolic link leads to another folder.
    const key = JSON.stringify([setup.folder, setup.out, ended]);
    const canCount = isOutMissing && !isUnmounted();
    if (key !== this.#key || !canCount) this.close();
    this.#key = key;
    if (this.#backlog === undefined) this.left.noteOutage();
    if (!canCount) return;
    try {
      this.#backlog ??= new Backlog({ ...setup, reporter: new SilentReporter('up') }, () => undefined, true);
      const work = await this.#backlog.next(running, 1);
      if (!isUnmounted()) this.left.noteScan(setup, work, running.size, ended);
    } catch {
      this.close();
    }
  }

  /** Call it when the outage ends, and before exiting. */
  close(): void {
    if (this.#backlog === undefined) return;
    this.#backlog = undefined;
    this.left.noteOutage();
  }
}
