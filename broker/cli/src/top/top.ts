/** Implements `reelhost top`, by connecting the panel to the terminal, the host and the commands. */
import { setTimeout as wait } from 'node:timers/promises';
import { refuseOldHost } from '../client/health/broker-status.js';
import { type PathOptions, runningHost } from '../config/paths.js';
import { ExitCode } from '../exit-codes.js';
import { status } from '../status/status.js';
import { formatMoment } from '../terminal/amounts.js';
import { LiveScreen, screenSize } from '../terminal/live-screen.js';
import { type ColorFlag, type Colors, canRedraw, colorsFor, printNotice } from '../terminal/terminal.js';
import { NO_INPUT, readKeys } from './keys.js';
import { OutputTail } from './output-tail.js';
import { type Command, type Input, openPanel, type Panel, selectedJob, step } from './panel.js';
import { runCommand } from './run-command.js';
import { SnapshotReader } from './snapshot.js';
import { render } from './view.js';

const REFRESH_MS = 1_000;
/**
 * How many extra waiting jobs are read while one is selected, so that holding down an arrow key does not reach the end
 * of the list before the next read.
 */
const READ_AHEAD = 100;
const OUTPUT_POLL_MS = 250;

/** Runs `top`, or `status --watch` if the output is not a terminal that can be redrawn. */
export async function top(options: PathOptions & { color: ColorFlag }): Promise<number> {
  if (!canRedraw(process.stdout)) return status({ ...options, watch: true });
  await refuseOldHost(runningHost(options).socket);
  const reader = new SnapshotReader(options);
  const panel = openPanel(
    await reader.read({ waiting: screenSize().rows }),
    screenSize(),
    process.stdin.isTTY === true,
  );
  await new Driver(panel, reader, colorsFor(process.stdout, options.color)).run();
  return ExitCode.done;
}

class Driver {
  readonly #ended = new AbortController();
  readonly #screen: LiveScreen;
  /**
   * For each `Command.subject`, the most recent command that has not ended. The subject's next command waits for it.
   */
  readonly #commands = new Map<string, Promise<void>>();
  /** Abort this to end the sleep and read the host at once. */
  #sleep = new AbortController();
  #keys = NO_INPUT;
  #drawn = '';
  #output: { readonly tail: OutputTail; state?: string | undefined; details: string } | undefined;

  constructor(
    private panel: Panel,
    private readonly reader: SnapshotReader,
    private readonly colors: Colors,
  ) {
    this.#screen = new LiveScreen({
      quit: this.#quit,
      input: (text) => {
        const { reader, keys } = readKeys(this.#keys, text);
        this.#keys = reader;
        const list = this.panel.selection?.list;
        this.#apply(keys.map((key) => ({ type: 'keyPressed', key })));
        this.#pollOutput();
        if (list !== 'waiting' && this.panel.selection?.list === 'waiting') this.#sleep.abort();
      },
      resize: () => {
        this.#drawn = '';
        this.#apply([{ type: 'resized', size: screenSize() }]);
      },
    });
  }

  async run(): Promise<void> {
    process.once('SIGINT', this.#quit).once('SIGTERM', this.#quit);
    try {
      this.#apply([]);
      await Promise.all([this.#refresh(), this.#followOutput()]);
    } finally {
      this.#quit();
    }
    if (this.#commands.size > 0) printNotice('waiting for the last command to finish');
    await Promise.all(this.#commands.values());
  }

  readonly #quit = (): void => {
    process.off('SIGINT', this.#quit).off('SIGTERM', this.#quit);
    this.#ended.abort();
    this.#sleep.abort();
    this.#screen.close();
    this.#output?.tail.close();
  };

  async #refresh(): Promise<void> {
    for (;;) {
      await wait(REFRESH_MS, undefined, { signal: this.#sleep.signal }).catch(() => undefined);
      if (this.#ended.signal.aborted) return;
      this.#sleep = new AbortController();
      const { selection, size } = this.panel;
      const waiting = size.rows + (selection?.list === 'waiting' ? selection.index + READ_AHEAD : 0);
      this.#apply([{ type: 'hostRead', snapshot: await this.reader.read({ waiting, selected: selection?.id }) }]);
    }
  }

  async #followOutput(): Promise<void> {
    const { signal } = this.#ended;
    while (!signal.aborted) {
      this.#pollOutput();
      await wait(OUTPUT_POLL_MS, undefined, { signal }).catch(() => undefined);
    }
  }

  #pollOutput(): void {
    const id = this.panel.output === null || this.#ended.signal.aborted ? undefined : this.panel.selection?.id;
    if (this.#output?.tail.id !== id) {
      this.#output?.tail.close();
      this.#output = undefined;
    }
    if (id === undefined) return;
    let text: string;
    try {
      this.#output ??= { tail: new OutputTail(this.panel.snapshot.stateDir, id), details: '' };
      text = this.#output.tail.read() || this.#details(this.#output);
    } catch (error) {
      text = `cannot read the output: ${(error as Error).message}`;
    }
    if (text !== this.panel.output?.text) this.#apply([{ type: 'outputRead', id, text }]);
  }

  /** Returns what `jobs ID` prints, for a job without output. The command runs again when the job's state changes. */
  #details(output: { readonly tail: OutputTail; state?: string | undefined; details: string }): string {
    const state = selectedJob(this.panel)?.state;
    if (state !== undefined && state !== output.state) {
      output.state = state;
      void runCommand('jobs', [output.tail.id], this.reader.places).then(({ text }) => {
        if (output.state === state)
          output.details = `[no output; the job's details as of ${formatMoment(new Date())}]\n\n${text}`;
      });
    }
    return output.details;
  }

  #apply(inputs: readonly Input[]): void {
    for (const input of inputs) {
      if (this.#ended.signal.aborted) return;
      const { panel, effect } = step(this.panel, input);
      this.panel = panel;
      if (effect === 'quit') this.#quit();
      else if (effect !== undefined) this.#start(effect);
    }
    const lines = render(this.panel, this.colors);
    const frame = lines.join('\n');
    if (frame !== this.#drawn) this.#screen.draw(lines);
    this.#drawn = frame;
  }

  #start({ name, args, subject }: Command): void {
    const before = this.#commands.get(subject) ?? Promise.resolve();
    const ended = before.then(async () => {
      const message = await runCommand(name, args, this.reader.places);
      if (this.#commands.get(subject) === ended) this.#commands.delete(subject);
      if (this.#ended.signal.aborted) return printNotice(message.text);
      this.#apply([{ type: 'commandEnded', message }]);
      this.#sleep.abort();
    });
    this.#commands.set(subject, ended);
  }
}
