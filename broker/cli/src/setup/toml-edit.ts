/**
 * Edits the text of a configuration and keeps its comments and order, which the TOML library would drop. The library
 * still does all parsing. The text must be valid TOML.
 */
import { isDeepStrictEqual } from 'node:util';
import { parse, stringify } from 'smol-toml';

/** A header, a key with its whole value, a comment or an empty line. */
interface Statement {
  readonly text: string;
  readonly kind: 'header' | 'value' | 'other';
  /** The first segment of the enclosing table's name. Undefined above the first header. */
  readonly table: string | undefined;
  /** The first segment of the statement's key, if it has one. */
  readonly key: string | undefined;
}

/** The new values of a table's keys. The value `undefined` removes a key. */
export type Values = Readonly<Record<string, string | boolean | readonly string[] | undefined>>;

/** Sets a key above the first table. */
export function withTopKey(text: string, key: string, value: readonly string[]): string {
  const statements = statementsOf(text);
  const line = stringify({ [key]: value }).trimEnd();
  const lines = statements.map((each) => each.text);
  const old = statements.findIndex((each) => each.table === undefined && each.key === key);
  if (old >= 0) return lines.toSpliced(old, 1, ...commentsIn(lines[old] ?? ''), line).join('\n');
  const first = statements.findIndex(({ kind }) => kind !== 'other');
  // Insert the key above the comments that directly precede the first key or header, so that they stay attached to it.
  const at = lines.slice(0, Math.max(0, first)).findLastIndex((each) => each.trim() === '') + 1;
  return lines.toSpliced(at, 0, line, '').join('\n');
}

/** Sets keys of a table, which is added if it is missing. An existing key keeps its position, below its comments. */
export function withKeys(text: string, table: string, values: Values): string {
  const statements = statementsOf(text);
  const header = statements.find((each) => each.kind === 'header' && each.table === table);
  if (header === undefined) {
    // An inline table or dotted keys become a table with a header.
    const merged = { ...(parse(text)[table] as object | undefined), ...values };
    return `${withoutTable(text, table).trimEnd()}\n\n${stringify({ [table]: merged })}`;
  }
  const keys = Object.keys(values);
  const linesOf = (key: string): string[] =>
    values[key] === undefined ? [] : [stringify({ [key]: values[key] }).trimEnd()];
  const added = keys.filter((key) => !statements.some((each) => each.table === table && each.key === key));
  return statements
    .flatMap((each) => {
      if (each === header) return [each.text, ...added.flatMap(linesOf)];
      if (each.table !== table || each.key === undefined || !keys.includes(each.key)) return [each.text];
      return [...commentsIn(each.text), ...linesOf(each.key)];
    })
    .join('\n');
}

/** Removes a table. Comments after its last key stay, because they describe what follows. */
export function withoutTable(text: string, table: string): string {
  const statements = statementsOf(text);
  const isPart = (each: Statement): boolean => (each.table ?? each.key) === table;
  const last = statements.findLastIndex((each) => isPart(each) && each.kind !== 'other');
  const kept = statements.filter((each, at) => !isPart(each) || at > last);
  return `${kept
    .map((each) => each.text)
    .join('\n')
    .trimEnd()}\n`;
}

/** Splits the text into statements, by collecting lines until the collected text parses as TOML. */
function statementsOf(text: string): Statement[] {
  const statements: Statement[] = [];
  let table: string | undefined;
  let lines: string[] = [];
  for (const line of text.split('\n')) {
    lines.push(line);
    const own = lines.join('\n');
    const meaning = parsed(own);
    if (meaning === undefined) continue;
    lines = [];
    const [name] = Object.keys(meaning);
    const kind = name === undefined ? 'other' : own.trimStart().startsWith('[') ? 'header' : 'value';
    if (kind === 'header') table = name;
    statements.push({ text: own, kind, table, key: kind === 'value' ? name : undefined });
  }
  if (lines.length > 0) throw new Error('the configuration is not valid TOML');
  return statements;
}

/**
 * Returns the comments of a statement. To tell a comment from a `#` in a string, it cuts the line at the `#` and checks
 * that the statement still parses to the same value.
 */
function commentsIn(statement: string): string[] {
  const lines = statement.split('\n');
  const meaning = parsed(statement);
  return lines.flatMap((line, at) => {
    const start = [...line.matchAll(/#/g)].find(({ index }) =>
      isDeepStrictEqual(parsed(lines.with(at, line.slice(0, index)).join('\n')), meaning),
    );
    return start === undefined ? [] : [line.slice(start.index)];
  });
}

function parsed(text: string): object | undefined {
  try {
    return parse(text);
  } catch {
    return undefined;
  }
}
