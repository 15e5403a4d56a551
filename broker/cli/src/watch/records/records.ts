/** Opens everything that a watch has stored, and lists its folder against it. Both the watch and `--mark-done` do so. */
import { join } from 'node:path';
import { OldResults } from '../results/old-results.js';
import { isFat, isRemote, type Scan, type ScanPart, scanFolder, type WatchedFile } from '../scan/folder.js';
import type { Changes, FolderChanges } from '../scan/folder-changes.js';
import type { Setup } from '../setup.js';
import { FileIdentities } from './file-identities.js';
import { openMemory, openOutNames } from './former-records.js';
import { commandKey } from './identity.js';
import type { WatchMemory } from './memory.js';
import type { OutNames } from './out-names.js';
import { stateFilesOf } from './watch-state.js';

export class Records {
  readonly memory: WatchMemory;
  readonly identities: FileIdentities;
  /** Undefined unless the watch runs a task with `{out}`. */
  readonly outNames: OutNames | undefined;
  readonly oldResults: OldResults;

  /** @param isDryRun keeps all changes in memory, so that no file is written */
  constructor(
    private readonly setup: Setup,
    isDryRun = false,
  ) {
    const { folder, out, feed, options } = setup;
    const { memory, outNames } = stateFilesOf(setup);
    this.memory = openMemory(memory, options, options.retry === true, isDryRun);
    this.identities = new FileIdentities(commandKey(folder, out, feed.key), this.memory);
    this.outNames = feed.overwrites ? openOutNames(outNames, options, isDryRun) : undefined;
    this.outNames?.adopt(this.memory.names().map((name) => ({ file: join(folder, name), name })));
    this.oldResults = new OldResults(setup, this.memory, this.outNames, (file) => this.identities.of(file));
  }

  /**
   * Lists the folder, and records which known files have left it or returned.
   * @param running the names of the files whose jobs run
   */
  list(running: Iterable<string>): Scan & { readonly isShare: boolean } {
    const { folder } = this.setup;
    const scan = this.#scan();
    // Check the file system at each listing, because a disk may be mounted on the folder or removed at any time.
    const isShare = isRemote(folder);
    this.identities.noteListing(scan.files, !isShare && !isFat(folder));
    this.oldResults.noteListing(scan.files, running);
    return { ...scan, isShare };
  }

  /** Like `list`, but reads only what has changed since the last listing of a local folder, if anything has. */
  listChanges(
    changes: FolderChanges,
    growing: ReadonlyMap<string, WatchedFile>,
    running: ReadonlySet<string>,
  ): Changes | undefined {
    const found = changes.find(growing, (part) => this.#scan(part));
    if (found !== undefined) this.oldResults.noteChanges(found.scan.files, found.names, running);
    return found;
  }

  #scan(part?: ScanPart): Scan {
    const { folder, out, options } = this.setup;
    const extensions = options.ext ?? (options.task === undefined ? undefined : ['*']);
    return scanFolder(folder, out, options.subfolders === true, extensions, options.exclude, part);
  }
}
