/** Records the script that each executor's process started with, so that a command can warn of later edits to it. */
import { fingerprintOf } from '../../client/health/edited-scripts.js';
import type { LoadedScript } from '../../client/state-dir/status-file.js';
import type { PartView } from '../../config/part.js';
import { scriptPaths } from '../plan/script-paths.js';

export class LoadedScripts {
  /** The scripts by process id. A value is null while the script is being read, and if there is none. */
  #scripts = new Map<number, LoadedScript | null>();

  /** @param onRead is called when {@link update} has another script to return */
  constructor(private readonly onRead: () => void) {}

  /**
   * Returns the path and fingerprint of each running executor's script, if it has been read. Built-in executors are
   * skipped. A new process's script is read in the background, so that a hanging disk cannot block this call.
   */
  update(parts: readonly PartView[]): LoadedScript[] {
    const known = this.#scripts;
    this.#scripts = new Map();
    for (const part of parts) {
      if (part.isOurs || part.kind !== 'executor' || part.state.phase !== 'running') continue;
      const { pid } = part.state;
      this.#scripts.set(pid, known.get(pid) ?? null);
      // Ignore a failed read, as when the host's working directory was removed. The only effect is that a later edit of
      // the script causes no warning.
      if (!known.has(pid)) this.#read(part, pid).catch(() => undefined);
    }
    return [...this.#scripts.values()].filter((script) => script !== null);
  }

  async #read(part: PartView, pid: number): Promise<void> {
    for (const file of scriptPaths(part)) {
      const fingerprint = await fingerprintOf(file);
      if (fingerprint === undefined) continue;
      this.#scripts.set(pid, { pid, file, fingerprint });
      return this.onRead();
    }
  }
}
