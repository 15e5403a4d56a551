/**
 * Creates the private folder of one executor process, for its own small files. It lies below a folder that only this
 * user can enter, so no other user can put anything there. A killed executor leaves its folder behind; the next one in
 * the same PID namespace removes it.
 */
import { mkdtemp, readdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { removeTree } from '@reelhost/daemon/fs/folder-tree';
import { claimPrivateFolder, hasSpace, scratchFolder } from '@reelhost/daemon/fs/temporary-folder';
import { isOtherPidNamespace, pidNamespace } from '@reelhost/daemon/platform/pid-namespace';
import { hasProcessEnded, processMark } from '@reelhost/daemon/platform/processes';

const UNKNOWN_START = '0';

/** Makes the folder (0700). The caller removes it with `removeTree`. */
export async function openScratch(
  name: string,
  variables: Readonly<Record<string, string | undefined>> = process.env,
): Promise<string> {
  const base = privateBase(variables);
  if (base !== undefined) await sweepScratch(base, name);
  // Without a private base folder, use the system's temporary folder. The random name is safe enough there, but
  // abandoned folders are never removed.
  const [folder, prefix] = base === undefined ? [tmpdir(), `reelhost-${name}-`] : [base, `${name}-`];
  return mkdtemp(
    join(folder, `${prefix}${process.pid}-${processMark(process.pid) ?? UNKNOWN_START}-ns${pidNamespace()}-`),
  );
}

/**
 * Returns the private folder that holds the executors' scratch folders. It uses `XDG_RUNTIME_DIR` only if the temporary
 * folder is full or read-only, because a logout removes `XDG_RUNTIME_DIR`.
 */
function privateBase(variables: Readonly<Record<string, string | undefined>>): string | undefined {
  const runtime = variables['XDG_RUNTIME_DIR'] ?? '';
  const needsRuntime = runtime.startsWith('/') && !hasSpace(tmpdir());
  return claimPrivateFolder([...(needsRuntime ? [join(runtime, 'reelhost')] : []), scratchFolder()]);
}

async function sweepScratch(base: string, executor: string): Promise<void> {
  if (process.platform !== 'linux') return;
  for (const name of await readdir(base)) {
    // Skip folders from other pid namespaces, and from executors without /proc, because their pids mean nothing here.
    if (isOtherPidNamespace(/-ns(\d*)-/.exec(name)?.[1])) continue;
    const [pid, started] = name.startsWith(`${executor}-`) ? name.slice(executor.length + 1).split('-') : [];
    if (pid === undefined || started === undefined) continue;
    if (!hasProcessEnded(Number(pid), started === UNKNOWN_START ? null : started)) continue;
    await removeTree(join(base, name)).catch(() => undefined);
  }
}
