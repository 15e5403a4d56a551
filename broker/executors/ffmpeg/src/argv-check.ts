/**
 * Implements `reelhost argv check`, which shows the developer of an engine client whether an argv is allowed in a
 * session directory, and either the rule that refuses it or the arguments that would run. It does not run the argv, and
 * changes no file.
 */
import { existsSync, realpathSync, statSync } from 'node:fs';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { listPins } from '@reelhost/daemon/cache/pins';
import { usageText } from '@reelhost/daemon/process/usage-text';
import { Command, CommanderError, Option } from 'commander';
import { judgeArgv } from './argv-judge.js';
import type { ArgvVerdict } from './core/argv/check.js';
import { visible } from './core/argv/verdict.js';
import { findPrograms } from './probe/programs.js';

/** Where the command reads and writes. */
export type ArgvCheckStreams = { stdin: Readable; stdout: Writable; stderr: Writable };

const USAGE = `usage: reelhost argv check [--session DIR] [--ffmpeg-version V] [--tool ffmpeg|ffprobe] [--json] -- ARGV...
       reelhost argv check --jsonl [--ffmpeg-version V] < lines

Checks whether the executor would run ARGV in the session directory DIR (default: the current directory), and prints the arguments it would run.
--jsonl reads one object per line, {"id", "tool", "argv", "session"}, and prints {"id", "verdict", "rule", "argument", "argv"} for each.
--ffmpeg-version is the release that will run, such as 7.1. The default is the installed ffmpeg. Without one, ARGV must be safe for every
known release.
Exit codes: 0 allowed (with --jsonl: every line was answered), 1 refused, 2 usage.
`;

/** Longest line of --jsonl input in characters. */
const MAX_LINE_CHARACTERS = 8 * 1024 * 1024;

type Tool = 'ffmpeg' | 'ffprobe';
type Flags = { session: string; ffmpegVersion?: string; tool: Tool; json?: boolean; jsonl?: boolean };
type Options = {
  session: string;
  version: string | undefined;
  tool: Tool;
  format: 'text' | 'json' | 'jsonl';
  argv: string[];
};

/** Runs the command with the words after `argv check`. Returns the exit code. */
export async function runArgvCheck(words: readonly string[], streams: ArgvCheckStreams = process): Promise<number> {
  const options = parse(words);
  if (typeof options === 'string') {
    streams.stderr.write(options === '' ? USAGE : usageText('argv check', options));
    return options === '' ? 0 : 2;
  }
  const version = options.version ?? (await installedVersion());
  if (options.format === 'jsonl') return checkLines(options, version, streams);
  if (!isDirectory(options.session)) {
    streams.stderr.write(`the session directory does not exist: ${options.session}\n`);
    return 2;
  }
  const verdict = await check(options.tool, options.argv, options.session, version);
  if (/^(?:.*\/)?ff(?:mpeg|probe)$/.test(options.argv[0] ?? ''))
    streams.stderr.write(`ARGV begins after the name of the program: leave "${options.argv[0]}" out\n`);
  streams.stdout.write(
    options.format === 'json' ? `${JSON.stringify(answer(undefined, verdict))}\n` : readable(options.tool, verdict),
  );
  return verdict.verdict === 'allow' ? 0 : 1;
}

function parse(words: readonly string[]): Options | string {
  const end = words.includes('--') ? words.indexOf('--') : words.length;
  const command = new Command()
    .option('--session <dir>', '', '.')
    .option('--ffmpeg-version <version>')
    .addOption(new Option('--tool <tool>').choices(['ffmpeg', 'ffprobe']).default('ffmpeg'))
    .option('--json')
    .option('--jsonl')
    .configureOutput({ writeOut: () => undefined, writeErr: () => undefined })
    .exitOverride();
  try {
    command.parse(words.slice(0, end), { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    const isMisplaced = ['commander.unknownOption', 'commander.excessArguments'].includes(error.code);
    return error.exitCode === 0 ? '' : `${error.message}${isMisplaced ? '\nput the argv after "--"' : ''}`;
  }
  const { session, ffmpegVersion, tool, json, jsonl } = command.opts<Flags>();
  const argv = words.slice(end + 1);
  if (!jsonl && argv.length === 0) return 'the argv is missing; put it after "--"';
  return { session, version: ffmpegVersion, tool, format: jsonl ? 'jsonl' : json ? 'json' : 'text', argv };
}

/** Returns the version of the ffmpeg that an executor would use, or "unknown" if none is usable. */
async function installedVersion(): Promise<string> {
  try {
    const programs = await findPrograms({ variables: process.env, nextMarker: () => 'argv-check' });
    return programs.version;
  } catch {
    return 'unknown';
  }
}

function isDirectory(path: string): boolean {
  return existsSync(path) && statSync(path).isDirectory();
}

async function check(tool: Tool, argv: readonly string[], session: string, version: string): Promise<ArgvVerdict> {
  const real = realpathSync(session);
  return judgeArgv({ tool, argv, session: real, version, pins: await listPins(real, Number.POSITIVE_INFINITY) });
}

function answer(id: unknown, verdict: ArgvVerdict): object {
  const named = id === undefined ? {} : { id };
  return verdict.verdict === 'allow'
    ? {
        ...named,
        verdict: 'allow',
        rule: null,
        argument: null,
        argv: verdict.rebuild(),
        inputs: verdict.inputs,
        outputs: verdict.outputs,
      }
    : {
        ...named,
        verdict: 'deny',
        rule: verdict.rule,
        argument: verdict.argument,
        argv: null,
        index: verdict.index,
        message: verdict.message,
      };
}

function readable(tool: Tool, verdict: ArgvVerdict): string {
  if (verdict.verdict === 'deny') return `deny   ${verdict.rule}\n${verdict.message}\n`;
  const words = verdict
    .rebuild()
    .map((word) => (/^[\w./:=,+@%-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`));
  return `allow\n${tool} ${visible(words.join(' '))}\n`;
}

async function checkLines(options: Options, version: string, streams: ArgvCheckStreams): Promise<number> {
  const lines = createInterface({ input: streams.stdin, crlfDelay: Number.POSITIVE_INFINITY });
  let number = 0;
  for await (const line of lines) {
    number += 1;
    if (line.trim() === '') continue;
    streams.stdout.write(`${JSON.stringify(await checkLine(line, number, options, version))}\n`);
  }
  return 0;
}

/** Checks one line of `--jsonl` input. A malformed line gets an answer too, so that answers stay in step with lines. */
async function checkLine(line: string, number: number, options: Options, version: string): Promise<object> {
  const bad = (id: unknown, message: string): object => ({
    id: id ?? null,
    verdict: 'deny',
    rule: 'question.invalid',
    argument: null,
    argv: null,
    message: `line ${number}: ${message}`,
  });
  if (line.length > MAX_LINE_CHARACTERS) return bad(null, `a line may have ${MAX_LINE_CHARACTERS} characters`);
  let question: unknown;
  try {
    question = JSON.parse(line);
  } catch (error) {
    return bad(null, `this is not JSON (${(error as Error).message}); write one object in each line, without comments`);
  }
  if (typeof question !== 'object' || question === null || Array.isArray(question))
    return bad(null, 'write one object in each line, and no list around them');
  const { id, tool, argv, session } = question as Record<string, unknown>;
  const chosen = tool ?? options.tool;
  if (chosen !== 'ffmpeg' && chosen !== 'ffprobe') return bad(id, 'tool is "ffmpeg" or "ffprobe"');
  if (!Array.isArray(argv) || !argv.every((word): word is string => typeof word === 'string'))
    return bad(id, 'argv is an array of strings');
  const directory = session ?? options.session;
  if (typeof directory !== 'string' || !isDirectory(directory)) return bad(id, 'session is an existing directory');
  return answer(id ?? null, await check(chosen, argv, directory, version));
}
