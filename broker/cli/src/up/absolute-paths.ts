/**
 * A built-in executor runs in `/`, because the folder in which `up` started may be gone at its next start. These make
 * the paths in its flags and variables absolute first.
 */
import { isAbsolute } from 'node:path';
import { expandHome } from '../config/paths.js';

/** The flags and variables that name a program, which is looked up on PATH unless it has a slash. */
const PROGRAMS = ['--ffmpeg', '--ffprobe', 'REELHOST_FFMPEG', 'REELHOST_FFPROBE'];
const PATHS = [
  '--ca-file',
  '--engine',
  '--state-dir',
  'ASDF_DATA_DIR',
  'DOCKER_CONFIG',
  'DOCKER_HOST',
  'HOME',
  'MISE_CONFIG_DIR',
  'MISE_DATA_DIR',
  'NODE_EXTRA_CA_CERTS',
  'REELHOST_HOME',
  'REELHOST_SANDBOX_PATH',
  'SSL_CERT_FILE',
  'TMPDIR',
];

/** Takes both `--flag value` and `--flag=value`. */
export function absoluteFlags(args: readonly string[]): string[] {
  return args.map((word, at) => {
    if (!word.startsWith('-')) return absolute(args[at - 1] ?? '', word);
    const [, name, value = ''] = /^([^=]+)=(.*)$/s.exec(word) ?? [];
    return name === undefined ? word : `${name}=${absolute(name, value)}`;
  });
}

export function absoluteVariables(env: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(env).map(([name, value]) => [name, absolute(name, value)]));
}

function absolute(name: string, value: string): string {
  // An engine may be named by a URL.
  const [, scheme = '', path = ''] = /^(unix:\/\/)?(.*)$/s.exec(value) ?? [];
  const isPath = PATHS.includes(name) || (PROGRAMS.includes(name) && path.includes('/'));
  return isPath && path !== '' && !isAbsolute(path) && !path.includes('://') ? scheme + expandHome(path) : value;
}
