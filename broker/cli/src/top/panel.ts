/**
 * Holds the state of `top`, and decides what each key does. This is a pure state machine that returns its effects.
 *
 * The selection is a job's id and not a row, and a prompt remembers its job when it opens. So a key cannot act on
 * another job after the rows have moved.
 */
import type { Key } from './keys.js';
import { outputRows } from './output-text.js';
import { cancelQuestion, pauseQuestion } from './questions.js';
import type { JobRow, Snapshot } from './snapshot.js';

export const LISTS = ['running', 'waiting', 'failed'] as const;
export type ListName = (typeof LISTS)[number];
type Lists = Readonly<Record<ListName, readonly JobRow[]>>;

/**
 * A `reelhost` command to run. `subject` is the id of the job that it acts on, or `HOST`. Commands with the same
 * subject must run in order.
 */
export interface Command {
  readonly name: 'cancel' | 'retry' | 'priority' | 'pause' | 'resume';
  readonly args: readonly string[];
  readonly subject: string;
}

export type Prompt =
  | { readonly type: 'confirm'; readonly question: string; readonly command: Command }
  /** While `isDefault` is true, the next digit replaces the value. */
  | { readonly type: 'priority'; readonly job: JobRow; readonly value: string; readonly isDefault: boolean };

export interface Message {
  readonly text: string;
  readonly kind: 'pending' | 'result' | 'error';
}

export interface Size {
  readonly columns: number;
  readonly rows: number;
}

export interface Panel {
  readonly size: Size;
  /** False if standard input is no terminal. */
  readonly hasKeys: boolean;
  readonly snapshot: Snapshot;
  /**
   * The lists on the screen. They are the snapshot's, except that a selected job that is no longer in any of them stays
   * at its old position.
   */
  readonly lists: Lists;
  readonly selection: { readonly id: string; readonly list: ListName; readonly index: number } | null;
  readonly prompt: Prompt | null;
  /** The message in the footer. A result expires some time after `at`, while an error stays until the next key. */
  readonly message: (Message & { readonly at?: number }) | null;
  /** The selected job's output, while it is open. `scroll` is the number of rows that the view is above the end. */
  readonly output: { readonly text: string; readonly scroll: number } | null;
}

export type Input =
  | { readonly type: 'keyPressed'; readonly key: Key }
  | { readonly type: 'resized'; readonly size: Size }
  | { readonly type: 'hostRead'; readonly snapshot: Snapshot }
  | { readonly type: 'outputRead'; readonly id: string; readonly text: string }
  | { readonly type: 'commandEnded'; readonly message: Message };

export interface Step {
  readonly panel: Panel;
  readonly effect?: Command | 'quit';
}

const MAX_PRIORITY_CHARS = 8;
const RESULT_SHOWN_MS = 20_000;
const HOST = 'host';

export function openPanel(snapshot: Snapshot, size: Size, hasKeys = true): Panel {
  return { size, hasKeys, snapshot, lists: snapshot, selection: null, prompt: null, message: null, output: null };
}

export function selectedJob({ lists, selection }: Panel): JobRow | undefined {
  return selection === null ? undefined : lists[selection.list].find(({ id }) => id === selection.id);
}

/** Returns how many rows of output fit between the header and the footer. */
export function outputHeight({ rows }: Size): number {
  return Math.max(1, rows - 4);
}

export function step(panel: Panel, input: Input): Step {
  switch (input.type) {
    case 'keyPressed':
      return panel.prompt === null
        ? press({ ...panel, message: null }, input.key)
        : answer(panel, panel.prompt, input.key);
    case 'resized':
      return { panel: { ...panel, size: input.size } };
    case 'hostRead':
      return { panel: withSnapshot(panel, input.snapshot) };
    case 'outputRead': {
      // Do not update the output while the user has scrolled up, so that the text stays still.
      const follows = panel.output?.scroll === 0 && panel.selection?.id === input.id;
      return { panel: follows ? { ...panel, output: { text: input.text, scroll: 0 } } : panel };
    }
    case 'commandEnded':
      return { panel: { ...panel, message: { ...input.message, at: panel.snapshot.at } } };
  }
}

function withSnapshot(panel: Panel, snapshot: Snapshot): Panel {
  const { selection, message } = panel;
  const isStale = message?.kind === 'result' && snapshot.at - (message.at ?? 0) > RESULT_SHOWN_MS;
  const next = { ...panel, snapshot, lists: snapshot, message: isStale ? null : message };
  if (selection === null) return next;
  const found = locate(snapshot, selection.id);
  if (found !== null) return { ...next, selection: found };
  if (snapshot.selected?.id !== selection.id) return next;
  const list = snapshot[selection.list].toSpliced(selection.index, 0, snapshot.selected);
  return { ...next, lists: { ...snapshot, [selection.list]: list } };
}

function locate(lists: Lists, id: string | undefined): Panel['selection'] {
  for (const list of LISTS) {
    const index = lists[list].findIndex((job) => job.id === id);
    if (id !== undefined && index >= 0) return { id, list, index };
  }
  return null;
}

function press(panel: Panel, key: Key): Step {
  const rows = rowsMoved(key, outputHeight(panel.size));
  if (rows !== undefined) return { panel: panel.output === null ? move(panel, rows) : scroll(panel, -rows) };
  if (panel.output !== null && ['escape', 'q', 'o', 'enter'].includes(key))
    return { panel: { ...panel, output: null } };
  if (key === 'q' || key === 'Q') return { panel, effect: 'quit' };
  if (key === 'escape') return { panel: { ...panel, selection: null, lists: panel.snapshot } };
  // Refuse `pause` during a pause, because it would replace a `pause --now` and so continue the suspended jobs.
  if (key === 'p' && panel.snapshot.host.work.code === 'owner')
    return refuse(panel, 'The host is paused already; u resumes it.');
  if (key === 'p') return run(panel, { name: 'pause', args: [], subject: HOST });
  if (key === 'u') return run(panel, { name: 'resume', args: [], subject: HOST });
  if (key === 'P') {
    const command: Command = { name: 'pause', args: ['--now', ...keptPauseFlags(panel.snapshot)], subject: HOST };
    return confirm(panel, pauseQuestion(panel.snapshot.host), command);
  }
  if (!['o', 'enter', 'c', 'r', '+', '-'].includes(key)) return { panel };
  const job = selectedJob(panel);
  return job === undefined ? refuse(panel, 'Select a job first, with ↑ or ↓.') : pressOnJob(panel, job, key);
}

/** Returns the flags that keep the current pause's end and note, because a new pause replaces the old one. */
function keptPauseFlags({ at, host: { work } }: Snapshot): string[] {
  if (work.code !== 'owner') return [];
  const leftSec = Math.ceil((Date.parse(work.until ?? '') - at) / 1_000);
  return [...(leftSec > 0 ? [`--for=${leftSec}s`] : []), ...(work.note ? [`--note=${work.note}`] : [])];
}

function pressOnJob(panel: Panel, job: JobRow, key: Key): Step {
  const { id, shortId, name, state } = job;
  const isOver = state !== 'running' && state !== 'waiting';
  if (key === 'o' || key === 'enter') return { panel: { ...panel, output: { text: '', scroll: 0 } } };
  if (key === 'c') {
    if (isOver) return refuse(panel, `${shortId} has already ended.`);
    return confirm(panel, cancelQuestion(panel.snapshot.host, job), { name: 'cancel', args: [id], subject: id });
  }
  if (key === 'r') {
    if (job.from !== 'local') return refuse(panel, `Only the server that sent ${shortId} can retry it.`);
    if (!isOver) return refuse(panel, `${shortId} has not ended yet.`);
    return confirm(panel, `Retry ${shortId}, ${name}?`, { name: 'retry', args: [id], subject: id });
  }
  if (state !== 'waiting' && job.step === undefined)
    return refuse(panel, 'Only a waiting job can get another priority.');
  const priorities = [0, ...panel.lists.waiting.map(({ priority }) => priority)];
  const value = String(key === '+' ? Math.max(...priorities) + 1 : Math.min(...priorities) - 1);
  return { panel: { ...panel, prompt: { type: 'priority', job, value, isDefault: true } } };
}

function answer(panel: Panel, prompt: Prompt, key: Key): Step {
  const closed = { ...panel, prompt: null };
  if (prompt.type === 'confirm') return key === 'y' || key === 'Y' ? run(closed, prompt.command) : { panel: closed };
  const { job, value } = prompt;
  if (key === 'escape' || key === 'q') return { panel: closed };
  if (key === 'enter' && /\d/.test(value))
    return run(closed, { name: 'priority', args: ['--', value, job.id], subject: job.id });
  const typed = key === 'backspace' ? value.slice(0, -1) : (prompt.isDefault ? '' : value) + key;
  if (!/^-?\d*$/.test(typed) || typed.length > MAX_PRIORITY_CHARS) return { panel };
  return { panel: { ...panel, prompt: { ...prompt, value: typed, isDefault: false } } };
}

function rowsMoved(key: Key, page: number): number | undefined {
  const all = Number.MAX_SAFE_INTEGER;
  const moves = { up: -1, k: -1, down: 1, j: 1, pageUp: -page, pageDown: page, home: -all, g: -all, end: all, G: all };
  return new Map(Object.entries(moves)).get(key);
}

function move(panel: Panel, rows: number): Panel {
  const jobs = LISTS.flatMap((list) => panel.lists[list]);
  const at = jobs.findIndex(({ id }) => id === panel.selection?.id);
  const job = jobs[Math.max(0, Math.min(jobs.length - 1, at + rows))];
  return job === undefined ? panel : { ...panel, selection: locate(panel.lists, job.id) };
}

function scroll(panel: Panel, rows: number): Panel {
  const { text = '', scroll = 0 } = panel.output ?? {};
  const height = outputHeight(panel.size);
  const found = outputRows(text, panel.size.columns, Math.max(0, scroll + rows) + height);
  return { ...panel, output: { text, scroll: Math.max(0, found.length - height) } };
}

function confirm(panel: Panel, question: string, command: Command): Step {
  return { panel: { ...panel, prompt: { type: 'confirm', question, command } } };
}

function refuse(panel: Panel, text: string): Step {
  return { panel: { ...panel, message: { text, kind: 'error' } } };
}

function run(panel: Panel, command: Command): Step {
  return {
    panel: { ...panel, message: { text: `Running reelhost ${command.name}…`, kind: 'pending' } },
    effect: command,
  };
}
