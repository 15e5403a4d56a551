/**
 * Finds an executor's script in its command, so that reelhost can warn if the script is edited while the executor runs.
 * The script is the file that the interpreter runs, or else the program. The script's own arguments never count,
 * because they may name files that the executor writes. This module reads no files.
 */
import { basename, delimiter, resolve } from 'node:path';
import { isContainerClient } from '@reelhost/daemon/process/container-run';
import { SHELL } from '@reelhost/daemon/tasks/inline-scripts';
import type { PartPlan } from '../../config/part.js';

const INTERPRETER =
  /^(?:(?:python|pypy|ruby|perl|php|lua)[\d.]*|node|nodejs|tsx|ts-node|deno|bun|uv|go|java|elixir|julia|Rscript)$/;
const SOURCE_FILE = /\.(?:py|[cm]?[jt]s|sh|rb|pl|php|lua|go|jar|exs|jl|R)$/;
/**
 * Matches the interpreter options with which no script needs tracking: the code is in the command itself, or the
 * interpreter reloads it after an edit.
 */
const NO_SCRIPT_OPTION = /^(?:-[a-z]?c|-e|--eval|--watch|--watch-path|--hot)(?:=|$)/;
const OPTION_WITH_VALUE = /^(?:-[rWX]|--require|--import|--loader)$/;
const OPTION_WITHOUT_VALUE = /^(?:-[BOeux]+|--|--[^=]+=.*)$/;
/**
 * Matches system programs. They never count as the script, because an update of a launcher such as `nice` is not an
 * edit of the executor.
 */
const SYSTEM_PROGRAM = /^\/(?:usr\/|snap\/)?s?bin\//;

/** The absolute paths at which the script may be, in search order. Empty if the command names no script. */
export function scriptPaths({ file, args, env, workingDir = '.' }: PartPlan): string[] {
  const words = [file, ...args];
  const command = basename(file) === 'env' ? args.slice(args.findIndex((word) => !word.includes('='))) : words;
  const [program = ''] = command;
  const interpreterAt = SOURCE_FILE.test(program) ? -1 : command.findIndex(isInterpreter);
  // The script of a container lies in its image, so a restart would not load an edit of a file on this machine.
  if (command.slice(0, Math.max(1, interpreterAt)).some(isContainerClient)) return [];
  if (interpreterAt >= 0)
    return interpretedFiles(command.slice(interpreterAt)).map((path) => resolve(workingDir, path));
  const folders = program.includes('/') ? ['.'] : (env['PATH'] ?? '').split(delimiter);
  return folders.map((folder) => resolve(workingDir, folder, program)).filter((path) => !SYSTEM_PROGRAM.test(path));
}

function isInterpreter(word: string): boolean {
  return INTERPRETER.test(basename(word)) || SHELL.test(basename(word));
}

function interpretedFiles([interpreter = '', ...args]: readonly string[]): string[] {
  const isShell = SHELL.test(basename(interpreter));
  let mayBePastScript = false;
  for (const [at, word] of args.entries()) {
    const previous = args[at - 1] ?? '';
    if (isShell ? /^-[a-z]*c/.test(word) : NO_SCRIPT_OPTION.test(word)) return [];
    if (!isShell && /^-[BOu]*m$/.test(previous)) {
      const module = word.replaceAll('.', '/');
      return [`${module}/__main__.py`, `${module}.py`];
    }
    if (word.startsWith('-') || (word === 'run' && at === 0) || OPTION_WITH_VALUE.test(previous)) continue;
    // A launcher may start another interpreter, as in `uv run python text.py`.
    if (isInterpreter(word)) return interpretedFiles(args.slice(at));
    const mayBeOptionValue = previous.startsWith('-') && !OPTION_WITHOUT_VALUE.test(previous);
    if (SOURCE_FILE.test(word)) return [word];
    if (!mayBeOptionValue) return mayBePastScript ? [] : [word];
    // `word` is either the previous option's value or the script, as in `uv run --frozen worker state.db`. A later word
    // may thus be the script's argument, so accept it as the script only if it has a source file's suffix.
    mayBePastScript = true;
  }
  return [];
}
