/**
 * `reelhost run -- ffmpeg …`: the same command, as a job that outlives the terminal. Shows how far it is, and ends with
 * 0 when the output is there. Ctrl-C cancels the job. A closed terminal does not.
 */
import { existsSync } from 'node:fs';
import { isAbsolute } from 'node:path';
import type { JobHandle, JobOutcome } from '@reelhost/sdk';
import { CommandError, ExitCode } from '../exit-codes.js';
import type { PathOptions } from '../host/paths.js';
import { fieldsOf, isFields, listOf, numberOf, textOf } from '../status/json-fields.js';
import { formatDuration, formatSize } from '../terminal/amounts.js';
import { print, printJson, remark } from '../terminal/terminal.js';
import { openHost, untilLost } from './local-host.js';
import { tellPresetResult } from './preset-result.js';
import { type PresetFlags, presetCommand, presetOrder } from './presets.js';
import { ProgressLine } from './progress-line.js';
import { submit } from './submit.js';

const CANCEL_WITHIN_MS = 10_000;
/** Rules that a person may set aside. All others name a mistake, such as an output that would replace its input. */
const FOR_STRANGERS =
  /^(?:option(?!\.informational)|filter|params|bsf|demuxer|muxer|codec)\.|^path\.(?:scheme|absolute|parent)/;

/** The options of `run`. */
export interface RunOptions extends PathOptions, PresetFlags {
  readonly detach?: boolean;
  readonly unchecked?: boolean;
  /** An older output may be replaced. */
  readonly replace?: boolean;
  readonly json?: boolean;
}

/** @returns 0 when the output is there, 1 when the job failed, 130 after Ctrl-C */
export async function run(words: readonly string[], options: RunOptions): Promise<number> {
  const preset = presetOrder(options);
  const own = options.preset === undefined ? withoutProgram(words) : presetCommand(options.preset, words);
  const argv = options.replace === true ? ['-y', ...own] : own;
  if (own.length === 0) {
    throw new CommandError(ExitCode.usage, 'the command is missing: reelhost run -- ffmpeg -i in.mov out.mp4');
  }
  const unread = own.includes('-i') ? undefined : own.find((word) => existsSync(word));
  if (unread !== undefined) {
    const advice = 'name it with -i, or use a preset: reelhost run --preset web-1080p in.mov';
    throw new CommandError(ExitCode.usage, `ffmpeg would write to ${unread} and not read it; ${advice}`);
  }
  const missing = missingInput(own);
  if (missing !== undefined) {
    const where = isAbsolute(missing) ? '' : ` in ${process.cwd()}`;
    throw new CommandError(ExitCode.unexpected, `there is no file ${missing}${where}`);
  }
  if (options.unchecked === true && preset !== undefined) remark('--unchecked has no effect on a preset');
  else if (options.unchecked === true) {
    remark(
      'unchecked: this command runs as plain ffmpeg would, without sandbox. It can read and write all your files,',
    );
    remark('and an unfinished output stays. Do this only with media and a command that you trust.');
  }
  let client = await openHost(options, remark);
  try {
    let job = await submit(client, { argv, cwd: process.cwd(), unchecked: options.unchecked === true, preset });
    if (options.detach === true) {
      if (options.json === true) printJson({ schema: 'reelhost.run/1', id: job.jobId });
      else print(job.jobId);
      return ExitCode.done;
    }
    for (;;) {
      const { lost, end } = untilLost(client);
      const code = await follow(job, lost, options.json === true).finally(end);
      if (code !== undefined) return code;
      remark('the host has gone: starting it again');
      await client.close();
      client = await openHost(options, remark);
      job = client.attach(job.jobId);
    }
  } finally {
    await client.close();
  }
}

/** The first input that is not there. A device, an address or a pattern is left to ffmpeg. */
function missingInput(argv: readonly string[]): string | undefined {
  const names = argv.flatMap((word, at) => (word === '-i' ? [{ at, name: argv[at + 1] ?? '' }] : []));
  const isPlain = ({ at, name }: { at: number; name: string }): boolean =>
    !argv.slice(argv.lastIndexOf('-i', at - 1) + 1, at).includes('-f') && !/[%*?[\]{}:]|^-?$/.test(name);
  return names.find((input) => isPlain(input) && !existsSync(input.name))?.name;
}

/** The words after `ffmpeg`, which may be left out. @throws CommandError for another program */
export function withoutProgram(words: readonly string[]): string[] {
  const program = /^(?:.*\/)?(ffmpeg|ffprobe)$/.exec(words[0] ?? '')?.[1];
  if (program === 'ffprobe') throw new CommandError(ExitCode.usage, 'only ffmpeg can be run');
  return words.slice(program === undefined ? 0 : 1);
}

/** @returns undefined when the host is lost */
async function follow(job: JobHandle, lost: Promise<undefined>, isJson: boolean): Promise<number | undefined> {
  let isCancelled = false;
  const cancel = (): void => {
    isCancelled = true;
    void job.cancel({ waitMs: CANCEL_WITHIN_MS }).catch(() => undefined);
  };
  process.once('SIGINT', cancel).once('SIGTERM', cancel);
  const line = new ProgressLine(job.jobId.slice(0, 8), 'Ctrl-C cancels');
  const shown = (async () => {
    for await (const { stage, percent, detail } of job.progress()) line.show(percent, detail, stage === 'paused');
  })().catch(() => undefined);
  line.show(undefined, undefined);
  const outcome = await Promise.race([job.outcome, lost]);
  if (outcome !== undefined) await shown;
  line.clear();
  process.off('SIGINT', cancel).off('SIGTERM', cancel);
  if (outcome === undefined) return undefined;
  if (isJson) printJson({ schema: 'reelhost.run/1', id: job.jobId, ...resultOf(outcome) });
  else tell(job.jobId, outcome);
  return outcome.state === 'completed' ? ExitCode.done : isCancelled ? 130 : ExitCode.unexpected;
}

function resultOf(outcome: JobOutcome): object {
  if (outcome.state !== 'completed')
    return { state: outcome.state === 'cancelled' ? 'cancelled' : 'failed', error: outcome.error };
  const { outputs, durationMs, notices, plan } = fieldsOf(outcome.result);
  return { state: 'done', outputs, durationMs, notices, plan };
}

function tell(jobId: string, outcome: JobOutcome): void {
  if (outcome.state === 'completed') {
    const result = fieldsOf(outcome.result);
    if (tellPresetResult(result)) return;
    const outputs = listOf(result['outputs']).filter(isFields);
    const took = formatDuration(numberOf(result['durationMs']) ?? 0);
    const total = outputs.reduce((sum, { bytes }) => sum + (numberOf(bytes) ?? 0), 0);
    const path = textOf(outputs[0]?.['path']);
    const here = `${process.cwd()}/`;
    const short = path?.startsWith(here) ? path.slice(here.length) : path;
    const name = outputs.length > 1 ? `${outputs.length} files` : (short ?? 'done');
    print(`${name}${outputs.length === 0 ? '' : `, ${formatSize(total)}`}, ${took}`);
    return;
  }
  const { type, message, details } = outcome.error;
  if (outcome.state === 'cancelled') return remark(`${jobId.slice(0, 8)} is cancelled; no output was written`);
  const log = textOf(fieldsOf(details)['stderrTail']);
  if (log !== null) remark(log.trimEnd());
  remark(`reelhost: ${message}`);
  if (type === 'argv_not_allowed' && FOR_STRANGERS.test(textOf(fieldsOf(details)['rule']) ?? '')) {
    remark('This rule protects you from commands of strangers. To run your own one as it is, for this job only:');
    remark('  reelhost run --unchecked -- ffmpeg …');
  }
}
