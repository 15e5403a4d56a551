/**
 * Runs a preset on a runner: probe, plan, encode, verify. `@reelhost/media` plans and verifies in this process, so the
 * runner receives only ordinary `ffprobe` and `ffmpeg` ops.
 */
import {
  type Ffprobe,
  inputFault,
  MediaError,
  type Notice,
  type Plan,
  planPreset,
  probeCopiedAudio,
  probeMedia,
  probeOutput,
  verifyOutput,
} from '@reelhost/media';
import { MediaRejected, ProgramFailed } from '../errors.js';

/** The options of a preset, all of which have defaults. */
export interface PresetOptions {
  /** Encode what is readable of a truncated or damaged input, with a notice. Default: reject it. */
  readonly allowDamaged?: boolean;
  /** Encode at most this much from the start, for a preview. Default: all. */
  readonly maxDurationSec?: number;
  /** The input's name in errors and notices. Default: its name in the session. */
  readonly inputName?: string;
}

/** A verified output. */
export interface PresetResult {
  /** What was converted or left out. */
  readonly notices: readonly Notice[];
  /** The arguments that ffmpeg ran with. */
  readonly argv: readonly string[];
  readonly durationSec: number;
}

/** The ops that a preset needs. */
export interface PresetRunner {
  readonly ffprobe: Ffprobe;
  /**
   * Runs ffmpeg, and returns its log. `argv` builds the arguments, and is called again if the work moves to another
   * host. It receives that host's ffmpeg version, if the gateway knows it.
   */
  ffmpeg(argv: (version: string | undefined) => readonly string[]): Promise<string>;
}

interface PresetOrder extends PresetOptions {
  readonly preset: string;
  readonly input: string;
  readonly output: string;
}

/** @throws MediaRejected, and whatever the ops throw */
export async function runPreset(runner: PresetRunner, order: PresetOrder): Promise<PresetResult> {
  const { maxDurationSec: limit } = order;
  if (limit !== undefined && !(Number.isFinite(limit) && limit > 0)) {
    throw new TypeError(`maxDurationSec must be a positive number, not ${limit}`);
  }
  try {
    return await encodeAndVerify(runner, order);
  } catch (error) {
    throw error instanceof MediaError ? new MediaRejected(error) : error;
  }
}

async function encodeAndVerify(runner: PresetRunner, order: PresetOrder): Promise<PresetResult> {
  const { preset, input, output, allowDamaged = false, maxDurationSec } = order;
  // The version of ffprobe stands in for that of ffmpeg if the gateway does not list the runner. That happens when the
  // runner is connected to another replica of the gateway.
  let probeVersion = '';
  const ffprobe: Ffprobe = async (argv) => {
    const answer = await runner.ffprobe(['-show_program_version', ...argv]);
    probeVersion = /"version": "([^"]{1,200})"/.exec(answer.stdout)?.[1] ?? probeVersion;
    return answer;
  };
  const ffmpeg = (argv: string[]): Promise<string> =>
    runner
      .ffmpeg(() => argv)
      .catch((error: unknown) => {
        if (error instanceof ProgramFailed) return error.output;
        throw error;
      });
  const media = await probeMedia(input, ffprobe, order.inputName);
  const probe = await probeCopiedAudio(input, media, preset, { ffprobe, ffmpeg });
  const planFor = (version: string = probeVersion): Plan => {
    // Pass empty lists, which mean that everything counts as present, because the remote protocol does not list a
    // runner's encoders and filters.
    const capabilities = { version, encoders: [], filters: [] };
    const whole = planPreset({ preset, probe, capabilities, input, output, allowDamaged });
    const { argv, ...rest } = maxDurationSec === undefined ? whole : shortened(whole, maxDurationSec);
    // Add `-y`, because a retry finds the partial output of the previous attempt.
    return { ...rest, argv: ['-y', ...argv] };
  };
  let plan = planFor();
  const log = await runner
    .ffmpeg((version) => {
      plan = planFor(version);
      return plan.argv;
    })
    .catch((error: unknown) => {
      throw (error instanceof ProgramFailed && !allowDamaged && inputFault(plan, error.output)) || error;
    });
  const made = await probeOutput(output, runner.ffprobe);
  const notices = [...plan.notices, ...verifyOutput(plan, made, log)];
  return { notices, argv: plan.argv, durationSec: Number(made.format.duration) };
}

function shortened({ argv, expected, ...rest }: Plan, limitSec: number): Plan {
  // Clear `isFirm`, so that an output which ends before `limitSec` gets a notice instead of an error. The limit may
  // fall into a long gap between two frames.
  const cut = <Part extends { durationSec: number; isFirm: boolean }>(part: Part): Part =>
    part.durationSec > limitSec ? { ...part, durationSec: limitSec, isFirm: false } : part;
  return {
    ...rest,
    argv: argv.toSpliced(-1, 0, '-t', limitSec.toFixed(6)),
    expected: { ...cut(expected), streams: expected.streams.map(cut) },
  };
}
