/**
 * Reports the combined progress of a coordinator. Each report also tells the broker that the job needs no slot or time
 * limit. The broker pushes the report back, with the reason if the job or its parts have to wait.
 */
import { EventEmitter, once } from 'node:events';
import { type GatewayOutage, outageReport } from '@reelhost/daemon/gateway/gateway-outage';
import type { EncodeProgress } from '@reelhost/engine';
import { formatTime } from '@reelhost/media/internal';
import type { ProgressReport } from '@reelhost/sdk';
import type { LocalJob } from '../local/own-command.js';

const REPORT_EVERY_MS = 500;
const TRANSFER_TEXTS = {
  upload: 'upload',
  stage: 'download by the runner',
  publish: 'upload by the runner',
  download: 'download',
} as const;

export class Reporter {
  /** Why the job waits for the fleet, if it does. The progress report shows this text after "waiting for". */
  waitingForFleet: string | undefined;
  outage: GatewayOutage | undefined;
  /** The latest report that the broker has pushed back. */
  echo: ProgressReport | undefined;
  /** The latest report of each unfinished part, by job id. */
  readonly steps = new Map<string, ProgressReport>();
  readonly #echoes = new EventEmitter().setMaxListeners(0);
  #busy: number | undefined;
  #timer: NodeJS.Timeout | undefined;
  #blocker: ProgressReport | undefined;
  /** The progress from 0 to 1. Undefined while the length of the output is unknown. */
  #share: number | undefined = 0;
  #text = 'starting';
  /** A suffix for the progress text while some parts wait and others work. */
  #waitingParts = '';
  #transfer: EncodeProgress['transfer'];
  /**
   * The basis of the estimated time left: the progress at which measuring began, and the working time since then. It
   * excludes the chunks of earlier runs and the time spent waiting.
   */
  #pace: { from: number; ms: number } | undefined;

  constructor(
    private readonly context: LocalJob['context'],
    private readonly watchOwnJob: () => AsyncIterable<ProgressReport>,
  ) {}

  /**
   * Starts or updates the periodic progress reports that tell the broker that this job needs no slot. While the
   * coordinator runs probes, cuts or its delivery, `busy` is the id of that span of work (see modes.ts).
   */
  coordinate(busy: number | undefined): void {
    this.#busy = busy;
    if (this.#timer === undefined) this.#listen().catch(() => undefined);
    this.#timer ??= setInterval(() => this.#tick(), REPORT_EVERY_MS);
    this.#report();
  }

  show(share: number, text: string): void {
    if (this.#pace === undefined || share < this.#pace.from) this.#pace = { from: share, ms: 0 };
    [this.#share, this.#text] = [share, text];
  }

  showChunks({ share, finished, chunks, detail, transfer }: EncodeProgress): void {
    // Restart the time estimate for each upload or download, and for each retry of one, as its percentage starts anew.
    const before = this.#transfer;
    if (transfer?.stage !== before?.stage || (transfer?.share ?? 0) < (before?.share ?? 0)) this.#pace = undefined;
    this.#transfer = transfer;
    if (transfer !== undefined) this.show(transfer.share, TRANSFER_TEXTS[transfer.stage]);
    else if (detail !== undefined) [this.#share, this.#text] = [undefined, `on the fleet, ${detail}`];
    else if (chunks === 1) this.show(share, 'on the fleet');
    else this.show(share, finished === chunks ? 'audio and join' : `${finished} of ${chunks} chunks`);
  }

  /** Resolves when `echo` has changed, or on an abort. */
  async nextEcho(signal: AbortSignal): Promise<void> {
    // Listen on a derived signal, because many probes may wait here at once, and Node warns when one AbortSignal has
    // more than ten listeners.
    await once(this.#echoes, 'echo', { signal: AbortSignal.any([signal]) }).catch(() => undefined);
  }

  end(): void {
    clearInterval(this.#timer);
  }

  async #listen(): Promise<void> {
    for await (const report of this.watchOwnJob()) {
      this.echo = report;
      this.#echoes.emit('echo');
    }
  }

  #tick(): void {
    const started = [...this.steps.values()].filter(({ stage }) => stage !== 'queued');
    const paused = started.find(({ stage }) => stage === 'paused');
    const waiting = started.filter(({ stage }) => stage === 'waiting');
    const [{ detail = '' } = {}] = waiting;
    this.#waitingParts = waiting.length === 0 ? '' : `, ${waiting.length} ${detail}`;
    const why = this.echo?.waiting ?? this.waitingForFleet;
    if (paused !== undefined) this.#blocker = { stage: 'paused', detail: paused.detail ?? '' };
    else if (this.outage !== undefined) this.#blocker = outageReport(this.outage);
    else if (waiting.length > 0 && waiting.length === started.length) this.#blocker = { stage: 'waiting', detail };
    else this.#blocker = why === undefined ? undefined : { stage: 'waiting', detail: `waiting for ${why}` };
    if (this.#blocker === undefined && this.#pace !== undefined) this.#pace.ms += REPORT_EVERY_MS;
    this.#report();
  }

  #report(): void {
    const { from = 0, ms = 0 } = this.#pace ?? {};
    const share = this.#share ?? from;
    const leftSec = Math.ceil(((ms / 1_000) * (1 - share)) / (share - from));
    const text = this.#text + this.#waitingParts;
    const detail = leftSec > 0 && Number.isFinite(leftSec) ? `${text}, ${formatTime(leftSec)} left` : text;
    const known = this.#share !== undefined && { percent: Math.min(99, 100 * share) };
    const terms = { held: true, coordinating: true, ...(this.#busy !== undefined && { busy: this.#busy }) };
    this.context.progress({ stage: 'ffmpeg', ...known, detail, ...this.#blocker, ...terms });
  }
}
