/** Renders the panel's state as the lines of the screen, without side effects. */
import { cellsOf, lastCells } from '../terminal/cells.js';
import { cut } from '../terminal/table.js';
import { type Colors, foldedWords, plain } from '../terminal/terminal.js';
import { notices, resourceLines, titleLine } from './host-rows.js';
import { JobTable, statusText } from './job-rows.js';
import { outputRows } from './output-text.js';
import { LISTS, type ListName, outputHeight, type Panel, selectedJob } from './panel.js';

type SectionName = ListName | 'resources';

const TITLES = { running: 'Running', waiting: 'Waiting', resources: 'Resources', failed: 'Recent failures' } as const;
const SECTIONS = Object.keys(TITLES) as SectionName[];
const ALL = Number.POSITIVE_INFINITY;
/** The screen's rows are handed out in passes. Each pass grows the sections to these heights, while rows are left. */
const ROUNDS: readonly Readonly<Record<SectionName, number>>[] = [
  { running: 1, waiting: 1, resources: 1, failed: 1 },
  { running: 6, waiting: 3, resources: 2, failed: 2 },
  { running: ALL, waiting: 5, resources: 4, failed: 3 },
  { running: ALL, waiting: 12, resources: ALL, failed: 6 },
  { running: ALL, waiting: ALL, resources: ALL, failed: ALL },
];
/**
 * A screen with fewer rows omits the column headings and the selected job's details. Its footer shows only a prompt, a
 * message or one line of keys.
 */
const MIN_FULL_ROWS = 12;
/** From this height, the footer has three rows instead of two for the selected job's details or a prompt. */
const MIN_TALL_ROWS = 30;
/**
 * The largest fraction of the screen's rows that the notices at the top may fill. The same limit applies separately to
 * a message in the footer.
 */
const TEXT_SHARE = 1 / 4;

/** Returns exactly one line for each row of the screen. */
export function render(panel: Panel, colors: Colors): string[] {
  const { rows } = panel.size;
  const footer = footerLines(panel, colors);
  const body = panel.output === null ? listLines(panel, rows - footer.length, colors) : outputLines(panel, colors);
  const space = Math.max(0, rows - footer.length);
  return [...Array.from({ length: space }, (_, at) => body[at] ?? ''), ...footer.slice(-rows)];
}

function listLines(panel: Panel, height: number, colors: Colors): string[] {
  const { snapshot, lists, selection, size } = panel;
  const jobs = LISTS.flatMap((list) => lists[list]);
  const table = new JobTable(jobs, size.columns, snapshot.at, colors);
  const isFullHeight = size.rows >= MIN_FULL_ROWS;
  const head = [...(height > 2 ? [titleLine(snapshot, size.columns, colors)] : []), ...noticeLines(panel, colors)];
  if (jobs.length > 0 && isFullHeight) head.push('', table.heading());
  if (jobs.length === 0 && snapshot.host.broker.answers) head.push('', 'No job is running or waiting.', '');
  const resources = resourceLines(snapshot, colors);
  const lengthOf = (name: SectionName): number => (name === 'resources' ? resources : lists[name]).length;
  const shares = share(height - head.length, lengthOf, selection?.list);
  const body = SECTIONS.flatMap((name) => {
    const [shown, length] = [shares[name], lengthOf(name)];
    if (shown === 0) return [];
    const centre = selection?.list === name ? selection.index : 0;
    const first = Math.max(0, Math.min(centre - Math.floor(shown / 2), length - shown));
    const total = length + (name === 'waiting' ? snapshot.unlisted : 0);
    const title = rule(TITLES[name], shown < total ? `${first + 1}-${first + shown} of ${total}` : '', panel, colors);
    if (name === 'resources') return [title, ...resources.slice(0, shown)];
    return [title, ...lists[name].slice(first, first + shown).map((job) => table.line(job, job.id === selection?.id))];
  });
  return [...head, ...body];
}

/** Divides the height among the sections, starting with the selected one. A shown section needs a row for its title. */
function share(
  height: number,
  lengthOf: (name: SectionName) => number,
  selected: ListName | undefined,
): Record<SectionName, number> {
  const shares = { running: 0, waiting: 0, resources: 0, failed: 0 };
  let left = height;
  const raise = (name: SectionName, rows: number): void => {
    const title = Number(shares[name] === 0);
    const more = Math.min(Math.min(rows, lengthOf(name)) - shares[name], left - title);
    if (more <= 0) return;
    shares[name] += more;
    left -= more + title;
  };
  if (selected !== undefined) raise(selected, 1);
  for (const round of ROUNDS) for (const name of SECTIONS) raise(name, round[name]);
  return shares;
}

function noticeLines({ snapshot, size }: Panel, colors: Colors): string[] {
  const lines = notices(snapshot).flatMap((notice) =>
    wrap(notice, size.columns - 2).map((line, at) => `${at === 0 ? '!' : ' '} ${line}`),
  );
  return limit(lines, Math.floor(size.rows * TEXT_SHARE), '  … see: reelhost status').map(colors.yellow);
}

function outputLines(panel: Panel, colors: Colors): string[] {
  const { size, output, snapshot } = panel;
  const { text = '', scroll = 0 } = output ?? {};
  const job = selectedJob(panel);
  const height = outputHeight(size);
  const rows = outputRows(text, size.columns, scroll + height).slice(0, height);
  const title = job
    ? new JobTable([job], size.columns, snapshot.at, colors).line(job, true)
    : titleLine(snapshot, size.columns, colors);
  const position = scroll === 0 ? '' : `${scroll} rows above the end; End follows again`;
  const space = size.rows - footerLines(panel, colors).length - 2;
  return [title, rule('Output', position, panel, colors), ...rows.slice(-Math.max(1, space))];
}

function footerLines(panel: Panel, colors: Colors): string[] {
  const { prompt, message, output, size } = panel;
  const job = selectedJob(panel);
  const keys = keyLines(panel, colors);
  const maxRows = Math.max(1, Math.floor(size.rows * TEXT_SHARE));
  // Reserve these rows even if they are empty, so that the lists do not jump.
  const detailRows = size.rows < MIN_TALL_ROWS ? 2 : 3;
  let lines: string[] = [];
  if (prompt !== null) {
    const [text, end] =
      prompt.type === 'confirm'
        ? [prompt.question, ' [y/N]']
        : [
            `New priority of ${prompt.job.shortId} (now ${prompt.job.priority}; higher starts first):`,
            ` ${prompt.value}_`,
          ];
    const question = wrapBothEnds(text, size.columns - end.length, Math.min(maxRows, detailRows));
    lines = question.map((line, at) => colors.bold(at === question.length - 1 ? line + end : line));
  } else if (message !== null) {
    const paint = { pending: colors.dim, result: colors.bold, error: colors.red }[message.kind];
    const all = message.text.split('\n').flatMap((line) => wrap(plain(line), size.columns));
    lines = limit(all, maxRows, '…').map(paint);
  } else if (job !== undefined && output === null && size.rows >= MIN_FULL_ROWS) {
    lines = [cut(job.name, size.columns), ...wrap(statusText(job), size.columns)].slice(0, detailRows);
  }
  if (size.rows < MIN_FULL_ROWS) return lines.length > 0 ? lines : keys.slice(0, 1);
  if (output !== null) return [...(lines.length > 0 ? lines : ['']), ...keys];
  const blank = Array.from({ length: Math.max(0, detailRows - lines.length) }, () => '');
  return [colors.dim('─'.repeat(size.columns)), ...lines, ...blank, ...keys];
}

function keyLines(panel: Panel, colors: Colors): string[] {
  const lines: string[][] = [];
  for (const key of keysOf(panel)) {
    const line = lines.at(-1);
    if (line !== undefined && cellsOf([...line, key].join('  ')) <= panel.size.columns) line.push(key);
    else lines.push([key]);
  }
  const paint = (key: string): string => key.replace(/^\S+/, (name) => colors.bold(name));
  return lines.map((line) => line.map(paint).join('  '));
}

function keysOf({ hasKeys, prompt, output, snapshot }: Panel): string[] {
  if (!hasKeys) return ['Ctrl-C quit (no other keys: standard input is not a terminal)'];
  if (prompt?.type === 'confirm') return ['y yes', 'n no'];
  if (prompt?.type === 'priority') return ['0-9 edit', 'Enter set', 'Esc keep'];
  if (output !== null) return ['↑↓ scroll', 'PgUp/PgDn page', 'End follow', 'c cancel', 'r retry', 'Esc back'];
  const pause = snapshot.host.work.code === 'owner' ? 'u resume' : 'p pause';
  return ['↑↓ move', 'o output', 'c cancel', 'r retry', '+- priority', pause, 'P pause now', 'q quit'];
}

function rule(title: string, note: string, { size }: Panel, colors: Colors): string {
  const rest = `${note && ` ${note}`} `;
  const line = '─'.repeat(Math.max(0, size.columns - 2 - title.length - rest.length));
  return `${colors.dim('─')} ${colors.bold(title)}${colors.dim(rest + line)}`;
}

function wrap(text: string, columns: number): string[] {
  return foldedWords(text.split(' '), columns).map((line) => cut(line, Math.max(1, columns)));
}

/**
 * Wraps a text into at most `rows` lines. If it needs more, its middle is dropped, because similar commands tend to
 * differ in their last arguments.
 */
function wrapBothEnds(text: string, columns: number, rows: number): string[] {
  const lines = wrap(text, columns);
  if (lines.length <= rows || rows < 2) return lines.slice(0, rows);
  return [...lines.slice(0, rows - 1), `…${lastCells(text, columns - 1)}`];
}

function limit(lines: readonly string[], maxRows: number, more: string): readonly string[] {
  return lines.length <= maxRows || maxRows < 2 ? lines.slice(0, maxRows) : [...lines.slice(0, maxRows - 1), more];
}
