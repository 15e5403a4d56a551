/** The one progress bar of a coordinator. Each report also tells the broker that the job needs no slot or time limit. */
import type { ProgressReport } from '@reelhost/sdk';
import { formatTime } from '../core/progress.js';
import type { LocalJob } from '../local/own-command.js';

/** What the broker says of a job. */
export interface JobView {
  readonly waiting?: { readonly message: string };
  readonly progress?: ProgressReport;
}

const REPORT_EVERY_MS = 500;

export class Reporter {
  /** Each continues "waiting for". */
  waitingForFleet: string | undefined;
  waitingForHost: string | undefined;
  #busy: number | undefined;
  readonly #steps = new Set<() => Promise<JobView>>();
  #timer: NodeJS.Timeout | undefined;
  #obstacle: { stage: string; detail: string } | undefined;
  #share = 0;
  #text = 'starting';
  /** Without the chunks of earlier runs and the time spent waiting. */
  #pace: { from: number; ms: number } | undefined;

  constructor(private readonly context: LocalJob['context']) {}

  /** Starts the reports that give up the slot. `busy` is the period of the job's own work, if any; see modes.ts. */
  coordinate(busy: number | undefined): void {
    this.#busy = busy;
    this.#timer ??= setInterval(() => void this.#tick().catch(() => undefined), REPORT_EVERY_MS);
    this.#report();
  }

  show(share: number, text: string): void {
    if (this.#pace === undefined || share < this.#pace.from) this.#pace = { from: share, ms: 0 };
    [this.#share, this.#text] = [share, text];
  }

  showChunks({ share, finished, chunks }: { share: number; finished: number; chunks: number }): void {
    if (chunks === 1) this.show(share, 'on the fleet');
    else this.show(share, finished === chunks ? 'audio and join' : `${finished} of ${chunks} chunks`);
  }

  /** Shows why the step waits. The broker pushes no such reason, so each report asks for it. */
  awaitStep(inspect: () => Promise<JobView>): { end(): void } {
    this.#steps.add(inspect);
    return { end: () => this.#steps.delete(inspect) };
  }

  end(): void {
    clearInterval(this.#timer);
  }

  async #tick(): Promise<void> {
    this.#report();
    const views = await Promise.all([...this.#steps].map((inspect) => inspect()));
    const paused = views.find(({ progress }) => progress?.stage === 'paused')?.progress;
    const forSteps = views.every(({ waiting }) => waiting) ? views[0]?.waiting?.message : undefined;
    const why = this.waitingForHost ?? this.waitingForFleet ?? forSteps;
    if (paused !== undefined) this.#obstacle = { stage: 'paused', detail: paused.detail ?? '' };
    else this.#obstacle = why === undefined ? undefined : { stage: 'waiting', detail: `waiting for ${why}` };
    if (this.#obstacle === undefined && this.#pace !== undefined) this.#pace.ms += REPORT_EVERY_MS;
  }

  #report(): void {
    const { from = 0, ms = 0 } = this.#pace ?? {};
    const leftSec = Math.ceil(((ms / 1_000) * (1 - this.#share)) / (this.#share - from));
    const detail = leftSec > 0 && Number.isFinite(leftSec) ? `${this.#text}, ${formatTime(leftSec)} left` : this.#text;
    const percent = Math.min(99, 100 * this.#share);
    const terms = { held: true, coordinating: true, ...(this.#busy !== undefined && { busy: this.#busy }) };
    this.context.progress({ stage: 'ffmpeg', percent, detail, ...this.#obstacle, ...terms });
  }
}
