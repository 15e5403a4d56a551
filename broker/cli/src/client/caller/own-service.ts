/**
 * Finds out whether the installed systemd unit runs the host that a command addresses, so that a hint can name the
 * unit.
 */
import { readFileSync } from 'node:fs';
import { hostPaths, type PathOptions, stateDirPath } from '../../config/paths.js';
import { unitFile } from './systemd.js';

/** The command line that starts this host's service. Undefined without a unit, or if the unit is another host's. */
export function serviceStart(options: PathOptions): string | undefined {
  try {
    const { mode, config, stateDir } = hostPaths(options);
    const { command, reload, env } = readSystemdUnit(readFileSync(unitFile(mode), 'utf8'));
    const isItsState = wordAfter('--state-dir', reload) === stateDir;
    // `ExecReload` is missing in an old unit, and outdated after an edit of `state_dir`.
    const startsIt = wordAfter('--config', command) === config && stateDirPath({ config }, env) === stateDir;
    if (!isItsState && !startsIt) return undefined;
    return `systemctl ${mode === 'user' ? '--user ' : ''}start reelhost`;
  } catch {
    // There is no unit, or none that `service install` could have written.
    return undefined;
  }
}

/**
 * Parses a unit that `systemdUnit` has written. A missing line yields no words.
 * @throws SyntaxError for an escape that JSON does not have
 */
function readSystemdUnit(unit: string): { command: string[]; reload: string[]; env: Record<string, string> } {
  const wordsOf = (key: string): string[] =>
    unit
      .split('\n')
      .filter((line) => line.startsWith(`${key}=`))
      .flatMap((line) => line.match(/"(?:[^"\\]|\\.)*"?/g) ?? [])
      .map((word) => (JSON.parse(word) as string).replaceAll('%%', '%'));
  const commandOf = (key: string): string[] =>
    wordsOf(key).map((word, at) => (at === 0 ? word : word.replaceAll('$$', '$')));
  const env = Object.fromEntries(wordsOf('Environment').map((pair) => pair.split(/=(.*)/s)));
  return { command: commandOf('ExecStart'), reload: commandOf('ExecReload'), env };
}

function wordAfter(flag: string, words: readonly string[]): string | undefined {
  return words.find((_, at) => words[at - 1] === flag);
}
