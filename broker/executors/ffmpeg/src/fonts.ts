/**
 * Sets up the bundled fonts, so that drawtext and subtitles work without any font of the system.
 *
 * Each program gets an empty home, and a fontconfig configuration that names only FONT_FOLDER. That folder and its
 * licence are part of the package. Raise FONTSET_VERSION whenever a font is added, removed or replaced.
 */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { FONT_FOLDER } from './font-folder.js';

/** The version of the bundled fonts, which is compared numerically with a job's `requires.fontsetVersion`. */
export const FONTSET_VERSION = '1.1.0';

/** The filters that use the fonts. If ffmpeg lacks one of them, the executor reports `fontsetVersion` as '0'. */
export const TEXT_FILTERS: readonly string[] = ['drawtext', 'subtitles'];

/** The fonts and their configuration, as child processes need them. Paths are absolute. */
export interface FontSet {
  version: string;
  /** The folder with the font files, read only. */
  folder: string;
  fontconfigFile: string;
  /** An empty directory, used as HOME and TMPDIR. */
  home: string;
}

/** Writes the fontconfig configuration into `scratch`, a private folder of this process. */
export async function openFontSet(scratch: string): Promise<FontSet> {
  const home = join(scratch, 'home');
  const fontconfigFile = join(scratch, 'fonts.conf');
  await mkdir(home, { mode: 0o700, recursive: true });
  await writeFile(fontconfigFile, fontconfig(FONT_FOLDER), { mode: 0o644 });
  return { version: FONTSET_VERSION, folder: FONT_FOLDER, fontconfigFile, home };
}

/**
 * Returns the text of fonts.conf. The font cache is the home folder itself, because the sandbox lets fontconfig create
 * no folder, and fontconfig would log an error.
 */
function fontconfig(folder: string): string {
  const alias = (name: string, font: string): string =>
    `  <alias><family>${name}</family><prefer><family>${font}</family></prefer></alias>\n`;
  const path = folder.replaceAll('&', '&amp;').replaceAll('<', '&lt;');
  return `<?xml version="1.0"?>
<!DOCTYPE fontconfig SYSTEM "fonts.dtd">
<fontconfig>
  <dir>${path}</dir>
  <cachedir>~</cachedir>
${['sans-serif', 'sans', 'Sans', 'Arial', 'Helvetica', 'Verdana', 'serif'].map((name) => alias(name, 'DejaVu Sans')).join('')}${alias('monospace', 'DejaVu Sans Mono')}</fontconfig>
`;
}
