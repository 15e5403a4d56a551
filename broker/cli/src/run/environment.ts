/** What a job takes over from the user's shell. Variables are listed, because the request is stored on disk. */
import { isUtf8 } from 'node:buffer';
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { basename, delimiter, join, resolve } from 'node:path';

/** They change what ffmpeg renders or logs. */
const RENDERING =
  /^(?:TZ|TZDIR|HOME|LANG|LANGUAGE|LC_\w+|FC_LANG|FONTCONFIG_(?:FILE|PATH)|FREETYPE_PROPERTIES|XDG_(?:DATA|CONFIG|CACHE)_(?:HOME|DIRS)|SVT_LOG|OMP_NUM_THREADS|CUDA_(?:VISIBLE_DEVICES|DEVICE_ORDER)|LIBVA_DRIVER_NAME)$/;
/** They name files, plug-ins, devices and servers outside the sandbox. */
const UNCHECKED =
  /^(?:FFREPORT|FFMPEG_DATADIR|TMPDIR|DISPLAY|WAYLAND_DISPLAY|XAUTHORITY|XDG_RUNTIME_DIR|(?:PULSE|ALSA|LIBVA|VK|SDL|SSL_CERT)_\w+|(?:FREI0R|LADSPA|LV2|LD_LIBRARY)_PATH|TESSDATA_PREFIX|http_proxy|no_proxy)$/;

/** The variables for ffmpeg. */
export function passedVariables(isUnchecked: boolean): Record<string, string> {
  const passed: Record<string, string> = {};
  for (const [name, value = ''] of Object.entries(process.env)) {
    if (!RENDERING.test(name) && !(isUnchecked && UNCHECKED.test(name))) continue;
    // ffmpeg runs in another folder.
    passed[name] = name.startsWith('FONTCONFIG_') && existsSync(value) ? resolve(value) : value;
  }
  return passed;
}

/** Node replaces bytes that are not UTF-8, so ffmpeg would get another name than the one typed. */
export function hasUndecodedArgument(): boolean {
  return existsSync('/proc/self/cmdline') && !isUtf8(readFileSync('/proc/self/cmdline'));
}

/** The ffmpeg that the user means: the typed path, else REELHOST_FFMPEG, else the one on PATH. */
export function meantFfmpeg(first: string): string | undefined {
  const onPath = (process.env['PATH'] ?? '').split(delimiter).map((folder) => join(folder, 'ffmpeg'));
  const candidates = [first.endsWith('/ffmpeg') ? first : '', process.env['REELHOST_FFMPEG'] ?? '', ...onPath];
  const found = candidates.find((path) => existsSync(path));
  if (found === undefined) return undefined;
  // The shim of a package manager is a link to that manager, which is no ffmpeg under its own name.
  const real = realpathSync(found);
  return basename(real).includes('ffmpeg') ? real : resolve(found);
}
