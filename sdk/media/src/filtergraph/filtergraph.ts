/**
 * Splits a filtergraph as libavfilter does, in two levels of quoting: first into link labels, names and argument
 * strings, then each argument string into values with and without a name. It does not decide what a filter may do.
 */

import { type Cursor, type Pair, readPairs, readToken, skipBlanks } from './token.js';

/** One filter of a graph. */
export type GraphFilter = {
  name: string;
  args: Pair[];
  hasArgs: boolean;
  /** The argument string that the filter receives, with the graph's level of quotes and escapes removed. */
  argsText: string;
  /** Where the arguments begin in the graph. */
  argsStart: number;
  /**
   * Where the filter's arguments (or its name, without arguments) end in the graph. More arguments can be added there.
   */
  argsEnd: number;
};

/** A parsed graph, or the reason why the text does not parse. */
export type Graph =
  | { ok: true; filters: GraphFilter[]; labels: string[] }
  | { ok: false; problem: { rule: string; message: string } };

/** Longest filtergraph text in characters. */
export const MAX_GRAPH_CHARACTERS = 1_048_576;

const syntax = (message: string): Graph => ({ ok: false, problem: { rule: 'graph.syntax', message } });

/** Parses one filtergraph text. */
export function parseGraph(text: string): Graph {
  if (text.length > MAX_GRAPH_CHARACTERS)
    return syntax(`a filtergraph may have ${MAX_GRAPH_CHARACTERS} characters, this one has ${text.length}; shorten it`);
  const cursor: Cursor = { text, at: 0 };
  const filters: GraphFilter[] = [];
  const labels: string[] = [];
  skipBlanks(cursor);
  const flags = /^sws_flags=([^;]*);/.exec(text.slice(cursor.at));
  if (flags !== null) {
    if (!/^(flags=)?[a-z0-9_+-]+$/.test(flags[1] ?? ''))
      return syntax('sws_flags= takes names of scaler flags joined by "+"');
    cursor.at += flags[0].length;
  } else if (text.startsWith('sws_flags=', cursor.at)) {
    return syntax('a ";" is missing after sws_flags=');
  }
  for (;;) {
    skipBlanks(cursor);
    if (!readLabels(cursor, labels)) return syntax('a link label needs a name and a closing "]"');
    const name = readToken(cursor, '=,;[');
    if (name.unterminated) return syntax('a quote is not closed');
    if (name.value === '') return syntax('a filter name is missing');
    let args: Pair[] = [];
    let argsText = '';
    const hasArgs = text.charAt(cursor.at) === '=';
    const argsStart = hasArgs ? cursor.at + 1 : cursor.at;
    if (hasArgs) {
      cursor.at++;
      const raw = readToken(cursor, '[],;');
      if (raw.unterminated) return syntax('a quote is not closed');
      if (cursor.at >= text.length && /(^|[^\\])(\\\\)*\\$/.test(text))
        return syntax('the graph ends with a single backslash; remove it');
      argsText = raw.value;
      args = readPairs(argsText, ':');
      if (args.some((pair) => pair.unterminated))
        return syntax('a quote inside the arguments of a filter is not closed');
    }
    const argsEnd = cursor.at;
    if (!readLabels(cursor, labels)) return syntax('a link label needs a name and a closing "]"');
    const instance = name.value.indexOf('@');
    filters.push({
      name: instance < 0 ? name.value : name.value.slice(0, instance),
      args,
      hasArgs,
      argsText,
      argsStart,
      argsEnd,
    });
    skipBlanks(cursor);
    if (cursor.at >= text.length) return { ok: true, filters, labels };
    const next = text.charAt(cursor.at++);
    if (next !== ',' && next !== ';') return syntax(`"," or ";" is missing before "${next}"`);
    skipBlanks(cursor);
    if (cursor.at >= text.length)
      return next === ';' ? { ok: true, filters, labels } : syntax('the graph ends with ","; remove it');
  }
}

/** Adds the labels `[a][b]` at the cursor to `labels`. False when one has no name or no end. */
function readLabels(cursor: Cursor, labels: string[]): boolean {
  skipBlanks(cursor);
  while (cursor.text.charAt(cursor.at) === '[') {
    cursor.at++;
    const label = readToken(cursor, ']');
    if (label.unterminated || label.value === '' || cursor.text.charAt(cursor.at) !== ']') return false;
    cursor.at++;
    labels.push(label.value);
    skipBlanks(cursor);
  }
  return true;
}
