/** Locates the folder of the bundled fonts, which is missing for some seconds while npm installs another release. */
import { existsSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { abortReason } from '@reelhost/session-ops/ops/op';

export const FONT_FOLDER: string = fileURLToPath(new URL('../fonts', import.meta.url));

const MAX_INSTALL_WAIT_MS = 60_000;
const POLL_MS = 250;
const FONTS_AT_START = listFonts();

/**
 * If the font folder is missing, waits until it has the same fonts, with the same sizes, as when this process started.
 * Otherwise ffmpeg could meet a half-written font, and silently render subtitles without it. In any case, the wait ends
 * after {@link MAX_INSTALL_WAIT_MS}.
 * @throws TaskError the reason of `signal`
 */
export async function waitForFonts(signal: AbortSignal): Promise<void> {
  if (existsSync(FONT_FOLDER)) return;
  for (let waitedMs = 0; waitedMs < MAX_INSTALL_WAIT_MS && listFonts() !== FONTS_AT_START; waitedMs += POLL_MS) {
    await sleep(POLL_MS);
    if (signal.aborted) throw abortReason(signal);
  }
}

/** The names and sizes of the fonts, or undefined if they cannot be read. */
function listFonts(): string | undefined {
  try {
    const names = readdirSync(FONT_FOLDER).filter((name) => name.endsWith('.ttf'));
    return names.map((name) => `${name} ${statSync(join(FONT_FOLDER, name)).size}`).join();
  } catch {
    return undefined;
  }
}
