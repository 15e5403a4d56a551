/**
 * Builds the environment of ffmpeg and ffprobe. They inherit no variable, because some change their behaviour:
 * FFREPORT writes a log to any path, presets are read from HOME, LADSPA_PATH loads code, http_proxy reroutes requests,
 * and FONTCONFIG_FILE selects another font configuration.
 */

/** `home` is an empty directory of the session; `fontconfigFile` names the configuration of the bundled fonts. */
export function childEnvironment(options: {
  home: string;
  temporary: string;
  fontconfigFile?: string;
}): Record<string, string> {
  return {
    PATH: '/usr/bin:/bin',
    HOME: options.home,
    TMPDIR: options.temporary,
    LANG: 'C.UTF-8',
    LC_ALL: 'C.UTF-8',
    // Set GCONV_PATH so that static builds of ffmpeg do not crash on MPEG-TS. They would find the host's character set
    // modules through glibc's iconv cache, which glibc skips if this variable has any value. `/dev/null` is a safe
    // value, because it can never be a folder with modules.
    GCONV_PATH: '/dev/null',
    AV_LOG_FORCE_NOCOLOR: '1',
    ...(options.fontconfigFile === undefined ? {} : { FONTCONFIG_FILE: options.fontconfigFile }),
  };
}
