/** Checks the value of -i: a file, a picture sequence, a concat list with everything it names, or a filtergraph. */
import { utf8Bytes } from '@reelhost/sdk/unicode';
import { decodeUtf8, MAX_LIST_BYTES, parseConcatList } from './concat-list.js';
import { checkGraph } from './filter-check.js';
import type { InputKind } from './format-policy.js';
import { MAX_ARGUMENT_BYTES } from './graph-options.js';
import type { OptionContext } from './option-check.js';
import { extensionOf, normalPath, parentOf, pathProblem } from './path-rules.js';
import { playlistProblem, SCRIPT_EXTENSIONS } from './sniff.js';
import type { Problem } from './verdict.js';

/** How an input is opened. `glob` is true if the argv sets `-pattern_type glob`. */
export type InputUse = { kind: InputKind; demuxer: string | undefined; glob: boolean };

/** The value to pass to -i, which for a lavfi input is the checked filtergraph, or the reason for a refusal. */
export type InputVerdict = { ok: true; name: string } | { ok: false; problem: Problem };

const no = (rule: string, message: string): InputVerdict => ({ ok: false, problem: { rule, message } });

export function inputProblem(name: string, use: InputUse, context: OptionContext): InputVerdict {
  if (use.kind === 'lavfi') {
    const graph = checkGraph(name, context);
    if (!graph.ok) return graph;
    if (utf8Bytes(graph.text) > MAX_ARGUMENT_BYTES)
      return no('graph.syntax', 'the graph is too long for an input; give it with -filter_complex');
    context.stdout ||= graph.stdout;
    return { ok: true, name: graph.text };
  }
  if (name === '-') return no('path.stdin', 'standard input is not connected; name a file of the session');
  const problem = pathProblem(name);
  if (problem !== undefined) return { ok: false, problem };
  if (/%[*?[\]{}]/.test(name))
    return no('pattern.glob', 'an input name may not contain "%" before a glob character; rename the file');
  const { paths } = context;
  if (SCRIPT_EXTENSIONS.has(extensionOf(name)))
    return { ok: false, problem: playlistProblem(name, 'a script or drawing') };
  if (use.kind === 'concat') return checkList(name, context);
  const forced = use.demuxer === 'image2' || (use.demuxer ?? '').endsWith('_pipe');
  if (use.glob) {
    if (/[*?]/.test(name)) return verdict(paths.sequence(name, true), name);
    if (/[[\]{}]/.test(name)) return no('pattern.glob', 'a glob pattern may contain "*" and "?" only');
  }
  if (
    name.includes('%') &&
    (use.demuxer === 'image2' || (!forced && use.demuxer === undefined && paths.looksLikeSequence(name)))
  )
    return verdict(paths.sequence(name, false), name);
  return verdict(paths.input(name, use.kind === 'raw' ? 'data' : 'media'), name);
}

function verdict(problem: Problem | undefined, name: string): InputVerdict {
  return problem === undefined ? { ok: true, name } : { ok: false, problem };
}

function checkList(name: string, context: OptionContext): InputVerdict {
  const content = context.paths.content(name, MAX_LIST_BYTES);
  if (!content.ok) return content;
  const list = parseConcatList(decodeUtf8(content.bytes));
  if (!list.ok)
    return { ok: false, problem: { rule: list.problem.rule, message: `"${name}", ${list.problem.message}` } };
  const folder = parentOf(normalPath(name));
  for (const entry of list.files) {
    const problem = pathProblem(entry.name) ?? entryProblem(entry.name, folder, context);
    if (problem !== undefined)
      return {
        ok: false,
        problem: {
          ...problem,
          message: `"${name}", line ${entry.line} of the list, file "${entry.name}": ${problem.message}`,
        },
      };
  }
  return { ok: true, name };
}

function entryProblem(entry: string, folder: string, context: OptionContext): Problem | undefined {
  const path = folder === '' ? entry : `${folder}/${entry}`;
  if (entry.includes('%') && context.paths.looksLikeSequence(entry))
    return { rule: 'pattern.folder', message: 'a list may not name a picture sequence; give it with -i' };
  if (/%[*?[\]{}]/.test(entry))
    return { rule: 'pattern.glob', message: 'a name may not contain "%" before a glob character; rename the file' };
  return context.paths.input(path, 'media');
}
