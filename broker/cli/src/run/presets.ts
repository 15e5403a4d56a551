/** The commands that most people want, by name. `{in}` and `{out}` stand for the film and for the result. */
import { basename, dirname, extname, join } from 'node:path';
import { nearest } from '@reelhost/daemon/nearest';
import { CommandError, ExitCode } from '../exit-codes.js';
import { print, printJson } from '../terminal/terminal.js';

/** One command with a name. */
export interface Preset {
  readonly name: string;
  readonly purpose: string;
  readonly argv: readonly string[];
}

/** Fits upright films as well as wide ones, never enlarges, and makes both sides even, as most encoders want. */
function fit(long: number, short: number): string {
  const factor = `min(1,min(${long}/max(iw,ih),${short}/min(iw,ih)))`;
  return `scale=w='2*trunc(iw*${factor}/2+0.01)':h='2*trunc(ih*${factor}/2+0.01)'`;
}

const words = (text: string): string[] => text.split(' ');
const mp4 = (long: number, short: number, video: string, sound: string): string[] => [
  ...words('-i {in} -map 0:v:0 -map 0:a:0? -vf'),
  `${fit(long, short)},format=yuv420p`,
  ...words(`-c:v libx264 ${video} -c:a aac -b:a ${sound} -ac 2 -movflags +faststart {out}.mp4`),
];

/** All of them. */
export const PRESETS: readonly Preset[] = [
  {
    name: 'web-1080p',
    purpose: 'for web pages, phones and mail: plays everywhere (H.264, MP4)',
    argv: mp4(1920, 1080, '-preset fast -crf 22', '160k'),
  },
  {
    name: 'small-720p',
    purpose: 'for chats and slow lines: a smaller picture, a much smaller file (H.264, MP4)',
    argv: mp4(1280, 720, '-preset medium -crf 24', '128k'),
  },
  {
    name: 'archive-h265',
    purpose: 'to keep: full size, all sound tracks, about half the room (H.265 10 bit, MKV)',
    argv: [
      ...words('-i {in} -map 0:v:0 -map 0:a? -vf scale=trunc(iw/2)*2:trunc(ih/2)*2,format=yuv420p10le'),
      ...words('-c:v libx265 -preset medium -crf 22 -c:a copy {out}.mkv'),
    ],
  },
  {
    name: 'edit-proxy',
    purpose: 'to cut smoothly on a slow computer: large files, light to play (ProRes Proxy, MOV)',
    argv: [
      ...words('-i {in} -map 0:v:0 -map 0:a? -vf'),
      `${fit(1920, 1080)},format=yuv422p10le`,
      ...words('-c:v prores_ks -profile:v 0 -vendor apl0 -c:a pcm_s16le {out}.mov'),
    ],
  },
  {
    name: 'audio',
    purpose: 'only the sound (AAC, M4A)',
    argv: words('-i {in} -map 0:a:0 -vn -c:a aac -b:a 192k -movflags +faststart {out}.m4a'),
  },
];

/** @throws CommandError usage, with the nearest name */
export function findPreset(name: string): Preset {
  const found = PRESETS.find((preset) => preset.name === name);
  if (found !== undefined) return found;
  const names = PRESETS.map((preset) => preset.name);
  const meant = nearest(name, names);
  const advice = meant === undefined ? `there are: ${names.join(', ')}` : `did you mean ${meant}?`;
  throw new CommandError(ExitCode.usage, `there is no preset "${name}"; ${advice}`);
}

/** The words for one film. `out` is the result without its extension. */
export function fillIn(argv: readonly string[], input: string, out: string): string[] {
  const places = { in: input, out };
  return argv.map((word) => word.replace(/\{(in|out)\}/g, (_all, place: 'in' | 'out') => places[place]));
}

/** `run --preset NAME in.mov [out.mp4]`: without a name, the result lies beside the film. @throws CommandError usage */
export function presetCommand(name: string, files: readonly string[]): string[] {
  const { argv } = findPreset(name);
  const [input, output, more] = files;
  if (input === undefined || more !== undefined) {
    const advice = more === undefined ? 'name the film' : 'name one film; for many there is "reelhost watch --once"';
    throw new CommandError(
      ExitCode.usage,
      `${advice}: reelhost run --preset ${name} in.mov [out${extname(argv.at(-1) ?? '')}]`,
    );
  }
  const beside = join(dirname(input), `${basename(input, extname(input))}-${name}`);
  const filled = fillIn(argv, input, beside);
  return output === undefined ? filled : filled.with(-1, output);
}

/** `reelhost presets`. */
export function listPresets(options: { json?: boolean }): number {
  if (options.json === true) printJson({ schema: 'reelhost.presets/1', presets: PRESETS });
  else {
    for (const { name, purpose } of PRESETS) print(`${name.padEnd(14)}${purpose}`);
    print('', 'reelhost run --preset web-1080p in.mov', 'reelhost watch ~/inbox --out ~/done --preset web-1080p');
  }
  return ExitCode.done;
}
