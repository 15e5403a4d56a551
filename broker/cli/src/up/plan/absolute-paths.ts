/**
 * The folder in which a built-in executor starts may be gone later. These make the paths in its flags and variables
 * absolute, from that folder: `from`, or else that of `up`.
 */
import { existsSync, realpathSync } from 'node:fs';
import { isAbsolute } from 'node:path';
import { expandHome } from '../../config/paths.js';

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
export function absoluteFlags(args: readonly string[], from: string | undefined): string[] {
  return args.map((word, at) => {
    if (!word.startsWith('-')) return absolute(args[at - 1] ?? '', word, from);
    const [, name, value = ''] = /^([^=]+)=(.*)$/s.exec(word) ?? [];
    return name === undefined ? word : `${name}=${absolute(name, value, from)}`;
  });
}

export function absoluteVariables(
  env: Readonly<Record<string, string>>,
  from: string | undefined,
): Record<string, string> {
  return Object.fromEntries(Object.entries(env).map(([name, value]) => [name, absolute(name, value, from)]));
}

function absolute(name: string, value: string, from: string | undefined): string {
  // An engine may be named by a URL.
  const [, scheme = '', path = ''] = /^(unix:\/\/)?(.*)$/s.exec(value) ?? [];
  const isPath = PATHS.includes(name) || (PROGRAMS.includes(name) && path.includes('/'));
  if (!isPath || path === '' || isAbsolute(path) || path.includes('://')) return value;
  // `..` is the parent of a link's target. Any other path keeps the link, which may be changed before the next start.
  const needsTarget = from !== undefined && path.split('/').includes('..') && existsSync(from);
  return scheme + expandHome(path, needsTarget ? realpathSync(from) : from);
}
