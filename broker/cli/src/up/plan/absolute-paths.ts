/**
 * Makes the paths in a built-in executor's flags and variables absolute, because the folder in which it starts may be
 * gone later. Paths are resolved against `from`, or else against the working directory of `up`.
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

/** Makes the paths in flags absolute. It accepts both `--flag value` and `--flag=value`. */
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
  // A container engine may be named by a `unix://` URL.
  const [, scheme = '', path = ''] = /^(unix:\/\/)?(.*)$/s.exec(value) ?? [];
  const isPath = PATHS.includes(name) || (PROGRAMS.includes(name) && path.includes('/'));
  if (!isPath || path === '' || isAbsolute(path) || path.includes('://')) return value;
  // Resolve symbolic links in `from` only if the path contains `..`, because that leads to the parent of a link's
  // target. For any other path keep the link, which may point elsewhere by the executor's next start.
  const needsTarget = from !== undefined && path.split('/').includes('..') && existsSync(from);
  return scheme + expandHome(path, needsTarget ? realpathSync(from) : from);
}
