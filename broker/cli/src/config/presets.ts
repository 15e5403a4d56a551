/**
 * Lists the presets, and turns `--preset` into a generic ffmpeg command. The job later plans the real command from a
 * probe of its input, with @reelhost/media.
 */

import { existsSync, statSync } from 'node:fs';
import { basename, dirname, extname, join } from 'node:path';
import type { PresetOrder } from '@reelhost/daemon/encodes/local-run';
import { nearest } from '@reelhost/daemon/nearest';
import { fileArgument, MediaError, PRESETS as TARGETS, type Preset as Target } from '@reelhost/media';
import { checkExtension, fitStem } from '@reelhost/media/internal';
import { shellWord } from '@reelhost/protocol/internal';
import { CommandError, ExitCode } from '../exit-codes.js';
import { print, printJson } from '../terminal/terminal.js';

/** A named kind of output. */
export interface Preset {
  readonly name: string;
  readonly purpose: string;
  /**
   * The preset's generic ffmpeg arguments, which do not depend on the input and contain `{in}` and `{out}`.
   * `presets --json` shows them, and an executor that cannot plan a preset runs them.
   */
  readonly argv: readonly string[];
}

/**
 * Returns a scale filter that fits both portrait and landscape videos, never enlarges, and makes both sides even, as
 * most encoders require.
 */
function fit(long: number, short: number): string {
  const factor = `min(1,min(${long}/max(iw,ih),${short}/min(iw,ih)))`;
  return `scale=w='2*trunc(iw*${factor}/2+0.01)':h='2*trunc(ih*${factor}/2+0.01)'`;
}

const words = (text: string): string[] => text.split(' ');

function fixedArgv({ video, audio, extension }: Target): string[] {
  const scale = video?.fit ? fit(...video.fit) : 'scale=trunc(iw/2)*2:trunc(ih/2)*2';
  const maps = video ? `-map 0:v:0 -map 0:a${audio.mode === 'aac' ? ':0' : ''}?` : '-map 0:a:0 -vn';
  const videoOptions = video ? ['-vf', `${scale},format=${video.pixelFormat}`, ...video.options] : [];
  const codec =
    audio.mode === 'aac'
      ? `aac -b:a ${audio.kbps}k${audio.surround ? '' : ' -ac 2'} -movflags +faststart`
      : { pcm: 'pcm_s16le', lossless: 'copy' }[audio.mode];
  return [...words(`-i {in} ${maps}`), ...videoOptions, ...words(`-c:a ${codec} {out}${extension}`)];
}

export const PRESETS: readonly Preset[] = TARGETS.map((target) => ({
  name: target.name,
  purpose: target.purpose,
  argv: fixedArgv(target),
}));

/** The flags of `run` and `watch` that concern presets. */
export interface PresetFlags {
  readonly preset?: string;
  readonly dryRun?: boolean;
  readonly allowDamaged?: boolean;
}

/** Returns the preset's entry for a job's order, or undefined for the user's own command. @throws CommandError usage */
export function presetOrder({ preset, dryRun = false, allowDamaged = false }: PresetFlags): PresetOrder | undefined {
  if (preset !== undefined) return { name: findPreset(preset).name, dryRun, allowDamaged };
  if (!dryRun) return undefined;
  throw new CommandError(ExitCode.usage, '--dry-run needs --preset NAME (see: reelhost presets)');
}

/** Returns the preset with this name. @throws CommandError usage for an unknown name, suggesting a similar one */
export function findPreset(name: string): Preset {
  const found = PRESETS.find((preset) => preset.name === name);
  if (found !== undefined) return found;
  const names = PRESETS.map((preset) => preset.name);
  const meant = nearest(name, names);
  const advice = meant === undefined ? `there are: ${names.join(', ')}` : `did you mean ${meant}?`;
  throw new CommandError(ExitCode.usage, `there is no preset "${name}"; ${advice}`);
}

/** Replaces `{in}` and `{out}` in a command. `out` is the result's path without its extension. */
export function fillIn(argv: readonly string[], input: string, out: string): string[] {
  const paths = { in: input, out };
  return argv.map((word) => word.replace(/\{(in|out)\}/g, (_all, name: 'in' | 'out') => paths[name]));
}

/**
 * Builds the command for `run --preset NAME in.mov [out.mp4]`. Without an output name, the result goes beside the
 * input.
 * @throws CommandError usage
 */
export function presetCommand(name: string, files: readonly string[]): string[] {
  const { argv } = findPreset(name);
  const [input, output, more] = files;
  if (input === undefined || more !== undefined) {
    const advice = more === undefined ? 'name the input' : 'name one input; for many there is "reelhost watch --once"';
    throw new CommandError(
      ExitCode.usage,
      `${advice}: reelhost run --preset ${name} in.mov [out${extname(argv.at(-1) ?? '')}]`,
    );
  }
  if (isFolder(input)) {
    throw new CommandError(
      ExitCode.usage,
      `${input} is a folder; use: reelhost watch ${shellWord(input.replace(/^-/, './-'))} --once --out FOLDER --preset ${name}`,
    );
  }
  const extension = extname(argv.at(-1) ?? '');
  const destination = output ?? `${dirname(input)}/`;
  const suffix = `-${name}${extension}`;
  const path = isFolder(destination)
    ? join(destination, `${fitStem(basename(input, extname(input)), suffix)}${suffix}`)
    : destination;
  if (extname(path) === '') {
    throw new CommandError(
      ExitCode.usage,
      `${path} has no extension; write ${path}${extension} for a file, or ${path}/ for a folder`,
    );
  }
  refuseExtension(name, path);
  return fillIn(argv, fileArgument(input), '').with(-1, fileArgument(path));
}

/** Rejects an extension that cannot hold the preset's output. The job checks again once it knows the input's audio. */
function refuseExtension(name: string, output: string): void {
  try {
    for (const target of TARGETS) if (target.name === name) checkExtension(target, output);
  } catch (cause) {
    throw cause instanceof MediaError ? new CommandError(ExitCode.usage, cause.message, { cause }) : cause;
  }
}

function isFolder(path: string): boolean {
  return path.endsWith('/') || (existsSync(path) && statSync(path).isDirectory());
}

/** Implements `reelhost presets`. */
export function listPresets(options: { json?: boolean }): number {
  if (options.json === true) printJson({ schema: 'reelhost.presets/1', presets: PRESETS });
  else {
    for (const { name, purpose } of PRESETS) print(`${name.padEnd(14)}${purpose}`);
    print('', 'reelhost run --preset web-1080p in.mov', 'reelhost watch ~/inbox --out ~/done --preset web-1080p');
  }
  return ExitCode.done;
}
