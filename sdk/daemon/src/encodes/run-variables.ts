/**
 * Selects the environment variables that `reelhost run` passes from the user's shell to ffmpeg. Only those listed here
 * are passed, because the job's order stores them on disk, and others may hold secrets.
 */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';

/** The variables that change what ffmpeg renders or logs. */
const RENDERING =
  /^(?:TZ|TZDIR|HOME|LANG|LANGUAGE|LC_\w+|FC_LANG|FONTCONFIG_(?:FILE|PATH)|FREETYPE_PROPERTIES|XDG_(?:DATA|CONFIG|CACHE)_(?:HOME|DIRS)|SVT_LOG|OMP_NUM_THREADS|CUDA_(?:VISIBLE_DEVICES|DEVICE_ORDER)|LIBVA_DRIVER_NAME)$/;
/** The variables that only `--unchecked` passes: they name files, plug-ins, devices and servers outside the sandbox. */
const UNCHECKED =
  /^(?:FFREPORT|FFMPEG_DATADIR|TMPDIR|DISPLAY|WAYLAND_DISPLAY|XAUTHORITY|XDG_RUNTIME_DIR|(?:PULSE|ALSA|LIBVA|VK|SDL|SSL_CERT)_\w+|(?:FREI0R|LADSPA|LV2|LD_LIBRARY)_PATH|TESSDATA_PREFIX|http_proxy|no_proxy)$/;

/** The variables for ffmpeg. */
export function passedVariables(isUnchecked: boolean): Record<string, string> {
  const passed: Record<string, string> = {};
  for (const [name, value = ''] of Object.entries(process.env)) {
    if (!RENDERING.test(name) && !(isUnchecked && UNCHECKED.test(name))) continue;
    // Make fontconfig's paths absolute, because ffmpeg runs in another folder.
    passed[name] = name.startsWith('FONTCONFIG_') && existsSync(value) ? resolve(value) : value;
  }
  return passed;
}
