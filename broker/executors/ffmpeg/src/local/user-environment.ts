/** Gives a user's own command their time zone, locale and fonts, so that it renders as ffmpeg does without reelhost. */
import { existsSync, realpathSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, isAbsolute, join } from 'node:path';
import type { ArgvAllowance } from '../core/argv/check.js';

type Variables = Readonly<Record<string, string | undefined>>;

const TEXT_FILTERS: ReadonlySet<string> = new Set(['drawtext', 'subtitles', 'ass', 'showcqt']);
/** The option with which the caption decoder libaribcaption can draw text, and so needs fonts. */
const CAPTION_OPTION = 'sub_type';
const FONTCONFIG_TIMEOUT_MS = 30_000;
const MAX_FONT_LIST_BYTES = 16 * 1024 * 1024;

/**
 * Returns the user's environment variables, which override the executor's. On a host without fontconfig, ffmpeg keeps
 * using the bundled fonts.
 */
export function userVariables(own: Variables | undefined, ffmpeg: string): Variables {
  if (own === undefined) return {};
  const hasFonts = prefixesOf(ffmpeg).some((prefix) => existsSync(join(prefix, 'etc/fonts/fonts.conf')));
  const usesOwnFonts = hasFonts || own['FONTCONFIG_PATH'] !== undefined;
  return { LANG: undefined, LC_ALL: undefined, ...(usesOwnFonts && { FONTCONFIG_FILE: undefined }), ...own };
}

/**
 * Whether the command draws text. It checks the parsed command, because a word such as `ass` can also be a format, a
 * codec or a file.
 */
export function drawsText({ filters, model }: ArgvAllowance): boolean {
  return (
    filters.some((name) => TEXT_FILTERS.has(name)) ||
    model.files.some(({ options }) => options.some(({ name }) => name === CAPTION_OPTION))
  );
}

/**
 * Returns the paths that the sandbox must expose read-only for the user's time zone and, if the command draws text,
 * fonts.
 */
export async function userReads(own: Variables, ffmpeg: string, verdict: ArgvAllowance): Promise<string[]> {
  const zones = ['/etc/localtime', '/usr/share/zoneinfo', own['TZDIR'], own['TZ']?.replace(/^:/, '')];
  const fonts = drawsText(verdict) ? await fontPaths(own, ffmpeg) : [];
  const found = [...zones, ...fonts].filter((path): path is string => isAbsolute(path ?? '') && existsSync(path ?? ''));
  // Expose link targets too, because fonts and configuration often link into a package store or a dotfiles repository.
  const paths = new Set(found.flatMap((path) => [path, realpathSync(path)]));
  const isCovered = (path: string): boolean => path !== '/' && (paths.has(dirname(path)) || isCovered(dirname(path)));
  return [...paths].filter((path) => !isCovered(path));
}

async function fontPaths(own: Variables, ffmpeg: string): Promise<(string | undefined)[]> {
  const home = own['HOME'] ?? homedir();
  const system = ['etc/fonts', 'fonts', 'share/fonts', 'share/fontconfig', 'var/cache/fontconfig'];
  const [files, configuration] = await Promise.all([
    runFontTool('fc-list', ['--format', '%{file}\n'], own),
    runFontTool('fc-conflist', [], own),
  ]);
  return [
    ...prefixesOf(ffmpeg).flatMap((prefix) => system.map((name) => join(prefix, name))),
    ...['.fonts', '.fonts.conf', '.fonts.conf.d', 'Library/Fonts'].map((name) => join(home, name)),
    join(own['XDG_DATA_HOME'] || join(home, '.local/share'), 'fonts'),
    join(own['XDG_CONFIG_HOME'] || join(home, '.config'), 'fontconfig'),
    join(own['XDG_CACHE_HOME'] || join(home, '.cache'), 'fontconfig'),
    own['FONTCONFIG_FILE'],
    ...(own['FONTCONFIG_PATH']?.split(':') ?? []),
    ...files.flatMap((file) => [file, dirname(file)]),
    ...configuration.map((line) => /^\+ ([^:]+):/.exec(line)?.[1]),
  ];
}

/** Returns the installation prefixes that may hold fontconfig. A build from conda or Homebrew brings its own. */
function prefixesOf(ffmpeg: string): string[] {
  return ['/', '/usr', '/usr/local', '/opt/homebrew', dirname(dirname(ffmpeg))];
}

/**
 * Runs a fontconfig tool, and returns its output lines, or none if it fails. The tools are needed to find the fonts,
 * because fontconfig's configuration may name any folder.
 */
async function runFontTool(program: string, argv: string[], own: Variables): Promise<string[]> {
  const env = { ...own, PATH: process.env['PATH'] };
  const options = {
    env,
    extendEnv: false,
    cleanup: false,
    timeout: FONTCONFIG_TIMEOUT_MS,
    maxBuffer: MAX_FONT_LIST_BYTES,
  };
  const { execa } = await import('execa');
  const answer = await execa(program, argv, options).catch(() => undefined);
  return answer?.stdout.split('\n') ?? [];
}
