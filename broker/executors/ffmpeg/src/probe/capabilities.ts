/**
 * Probes what the installed ffmpeg supports. Each probe has a time limit and a bounded output. A failed probe leaves an
 * empty list, so a program that hangs never blocks the executor's start.
 *
 * A hardware encoder may be compiled in and still not work. So each is tried with one frame, and only those that work
 * are listed. None is tried unless the owner has enabled the GPU.
 */

import { lacksUvmNode } from '@reelhost/session-ops/sandbox/nvidia-devices';
import { SLOW_PROBE_TIMEOUT_MS } from '@reelhost/session-ops/sandbox/probe-limit';
import { hardwareEncoders, parseDecoders, parseEncoders, parseFilters } from '../core/feature-lists.js';
import { type GpuSettings, gpuKindOf, UPLOAD } from '../core/gpu.js';
import { noSandbox, type Sandbox, type ShownDevices } from '../sandbox/sandbox.js';
import { gpuDevices } from './gpu-devices.js';
import type { ProbeMemory } from './probe-memory.js';
import { type ProbeAnswer, probeAnswer } from './programs.js';

/** What an ffmpeg supports. */
export interface Capabilities {
  encoders: string[];
  /** Decoders and the codecs that they decode. */
  decoders: string[];
  filters: string[];
  /** Filters that this build has, but that failed their trial. `filters` lacks them. */
  brokenFilters: string[];
  hardwareEncoders: string[];
}

const TRIAL_TIMEOUT_MS = 4_000;
/** The time for all hardware trials together. No trial starts after it. */
const TRIALS_BUDGET_MS = 12_000;
/**
 * A trial in which `aselect` must pass only the first of four frames. In ffmpeg 8.0 it passes all four, so an edit
 * would keep the audio that it should cut out.
 */
const ASELECT_TRIAL = '-v error -f lavfi -i sine=d=4:r=8000:samples_per_frame=8000 -af aselect=not(n) -f framecrc -';

/**
 * The settings of a capability probe. Probes run in the same sandbox as the ops, so that the executor advertises only
 * what works there.
 */
export interface CapabilityQuestion {
  ffmpeg: string;
  sandbox: Sandbox;
  environment: Readonly<Record<string, string>>;
  /**
   * The environment variables that a local job gets from its user's shell. As in the job, they override the variables
   * that reelhost sets for the GPU's driver.
   */
  userVariables?: Readonly<Record<string, string>> | undefined;
  /** An empty folder that stands for a session. */
  folder: string;
  nextMarker(): string;
  /** Which jobs may use the GPU, and which render node they use. */
  gpu: GpuSettings;
  /** The time limit of each capability probe. The default is SLOW_PROBE_TIMEOUT_MS. */
  timeoutMs?: number;
  memory?: ProbeMemory;
  /** Receives each hardware encoder that has a device here and does not work. */
  note?(encoder: string, reason: string): void;
}

/**
 * Lists the encoders, decoders and filters of this ffmpeg. It test-runs only the hardware encoders and the filter
 * `aselect`, and trusts ffmpeg's lists for the rest. It never rejects.
 */
export async function probeCapabilities(question: CapabilityQuestion): Promise<Capabilities> {
  const { ffmpeg, sandbox, memory } = question;
  const ask = async (words: string): Promise<string> => {
    const run = async (): Promise<string | undefined> => {
      const answer = await askFfmpeg(question, words.split(' '), question.timeoutMs ?? SLOW_PROBE_TIMEOUT_MS);
      return answer.kind === 'printed' ? answer.output : undefined;
    };
    return (await (memory?.recall(`${words} in ${sandbox.name}`, [ffmpeg], run) ?? run())) ?? '';
  };
  const [encoderTable, decoderTable, filterTable, selected] = await Promise.all([
    ask('-encoders'),
    ask('-decoders'),
    ask('-filters'),
    ask(ASELECT_TRIAL),
  ]);
  // `aselect` is broken if it passed more than one frame. If the trial itself failed, assume that the filter works.
  const brokenFilters = selected.split('\n').filter((line) => line.startsWith('0,')).length > 1 ? ['aselect'] : [];
  const encoders = parseEncoders(encoderTable);
  return {
    encoders,
    decoders: parseDecoders(decoderTable),
    filters: parseFilters(filterTable).filter((name) => !brokenFilters.includes(name)),
    brokenFilters,
    hardwareEncoders: question.gpu.for === 'off' ? [] : await tryEncoders(question, trialEncoders(encoders)),
  };
}

/** What is wrong with one of `brokenFilters`. */
export function brokenFilterText(version: string, filter: string): string {
  return `the filter ${filter} of ffmpeg ${version} passes all audio, so a cut would keep its whole soundtrack`;
}

/** Returns the hardware encoders to test: those among `encoders` for H.264, HEVC, AV1 and VP9. */
export function trialEncoders(encoders: readonly string[]): string[] {
  return hardwareEncoders(encoders).filter((name) => /^(h264|hevc|av1|vp9)_/.test(name));
}

async function tryEncoders(question: CapabilityQuestion, names: readonly string[]): Promise<string[]> {
  const working: string[] = [];
  const until = performance.now() + TRIALS_BUDGET_MS;
  const nvidia = gpuDevices('nvenc');
  const nvenc = names.find((name) => gpuKindOf(name) === 'nvenc');
  // Run one trial without the sandbox first, because only there can CUDA create the missing nvidia-uvm node.
  if (nvenc && nvidia && lacksUvmNode(nvidia)) await tryEncoder(unconfined(question), nvenc);
  for (const name of names) {
    const kind = gpuKindOf(name);
    if (kind === undefined || gpuDevices(kind, question.gpu.device) === undefined) continue;
    if (performance.now() > until) {
      question.note?.(name, 'not tried, because the other trials took too long');
      continue;
    }
    const answer = await tryEncoder(question, name);
    if (answer?.kind === 'printed') working.push(name);
    else if (answer !== undefined) question.note?.(name, answer.reason);
  }
  return working;
}

/** Returns the same probe settings without the sandbox. */
export function unconfined(question: CapabilityQuestion): CapabilityQuestion {
  return { ...question, sandbox: question.sandbox.outside ?? noSandbox };
}

/** Encodes one generated frame. Undefined if this host has no device for the encoder. Never rejects. */
export async function tryEncoder(question: CapabilityQuestion, name: string): Promise<ProbeAnswer | undefined> {
  const kind = gpuKindOf(name);
  const devices = kind && gpuDevices(kind, question.gpu.device);
  if (devices === undefined) return undefined;
  const device = kind === 'vaapi' || kind === 'qsv' ? `-${kind}_device ${devices.nodes[0]} ` : '';
  const filters = kind === 'vaapi' ? `-vf ${UPLOAD} ` : '';
  const trial = `-v error ${device}-f lavfi -i color=size=256x256:rate=1 -frames:v 1 ${filters}-c:v ${name} -f null -`;
  // Limit libva to errors, because its other messages would push the error out of the part of the log that is kept.
  const environment = {
    ...question.environment,
    ...devices.variables,
    ...question.userVariables,
    LIBVA_MESSAGING_LEVEL: '1',
  };
  return await askFfmpeg({ ...question, environment }, trial.split(' '), TRIAL_TIMEOUT_MS, devices);
}

/** Runs ffmpeg in the sandbox. Never rejects. */
export async function askFfmpeg(
  question: CapabilityQuestion,
  argv: string[],
  timeoutMs?: number,
  devices?: ShownDevices,
): Promise<ProbeAnswer> {
  const command = question.sandbox.wrap({
    program: question.ffmpeg,
    argv: ['-hide_banner', '-nostdin', ...argv],
    sessionDir: question.folder,
    environment: question.environment,
    devices,
  });
  const { environment, inputs } = command;
  const more = { marker: question.nextMarker(), environment, inputs, cwd: question.folder };
  return probeAnswer(command.program, command.argv, { ...more, timeoutMs }).catch((error: Error) => ({
    kind: 'failed',
    reason: error.message,
  }));
}
