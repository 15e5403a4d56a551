/** Detects whether an executor's script has changed since `up` started the process. Nothing is restarted here. */

import { readFile, stat } from 'node:fs/promises';
import { answersSoon } from '@reelhost/daemon/fs/disk-wait';
import { shellWord } from '@reelhost/protocol/internal';
import { digestOf } from '../../config/config-source.js';
import type { UpPartStatus, UpStatus } from '../state-dir/status-file.js';
import type { Trouble } from './trouble.js';

/**
 * The largest file that is hashed. A larger one, such as a compiled program, is compared by size and modification time,
 * because `submit` must stay fast.
 */
const MAX_HASHED_BYTES = 1_048_576;

/** Returns a string that changes with the file's content, or undefined unless it is a readable regular file. */
export async function fingerprintOf(file: string): Promise<string | undefined> {
  try {
    // Skip a file on a hung mount, because a pending read would keep this process from exiting, even if nothing awaits
    // it.
    if (!(await answersSoon(file))) return undefined;
    const stats = await stat(file);
    if (!stats.isFile()) return undefined;
    return stats.size > MAX_HASHED_BYTES ? `${stats.size} ${stats.mtimeMs}` : digestOf(await readFile(file, 'latin1'));
  } catch {
    return undefined;
  }
}

/** One warning for each `[[executor]]` among `parts` that runs old code, and is not about to restart. */
export async function editedScriptWarnings(up: UpStatus, parts: readonly UpPartStatus[]): Promise<Trouble[]> {
  const warnings = new Map<string, Trouble>();
  for (const { name, pid, leavesAfter } of parts) {
    const script = up.scripts?.find((each) => each.pid === pid);
    if (script === undefined || leavesAfter != null) continue;
    const fingerprint = await fingerprintOf(script.file);
    if (fingerprint === undefined || fingerprint === script.fingerprint) continue;
    // Take the executor's name from the component's name, which is `executor stt`, or `executor stt 1` with `count`.
    const [, executor = ''] = name.split(' ');
    const isAmbiguous = up.parts.some((part) =>
      [executor, `task ${executor}`, `watch ${executor}`].includes(part.name),
    );
    warnings.set(executor, {
      code: 'script_changed',
      message: `${script.file} has changed since the executor ${executor} started, so the old code still runs`,
      fix: `to load it: reelhost restart ${shellWord(isAmbiguous ? `executor ${executor}` : executor)}`,
    });
  }
  return [...warnings.values()];
}
