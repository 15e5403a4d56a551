/**
 * Prepares and stages one job's inputs on the sending host. Order of events: `find` → `stage` in each session →
 * `release`.
 */
import { join } from 'node:path';
import type { InputLimits } from '@reelhost/daemon/tasks/offered-args';
import type { MediaSession } from '@reelhost/engine';
import { type TaskContext, TaskError } from '@reelhost/sdk';
import { EarlierOutputs } from '../../files/earlier-outputs.js';
import type { InputGuard } from '../../files/input-guard.js';
import { commonFolder } from '../../files/input-place.js';
import { type FoundInputs, guardOf, scanInputs } from '../../files/input-scan.js';
import { isFromWatch } from '../../files/job-origin.js';
import { inputPathsOf, pathOf } from '../../files/path-arguments.js';
import { requireSentLogs } from '../unsent-log.js';
import { startOf } from './input-copy.js';
import { type InputList, LIST_NAME, MAX_LIST_BYTES, MAX_MTIME_MS, packName } from './input-list.js';
import type { Pack, PackCache } from './pack-cache.js';
import { versionOf } from './pack-content.js';
import type { CheckedJob, SavedCheck } from './saved-check.js';
import { checkWatched } from './watched-inputs.js';

export interface InputTask {
  /** The arguments whose files and folders are sent. */
  readonly inputs: readonly string[];
  readonly inputLimits: InputLimits;
  readonly packCache: PackCache;
  readonly savedCheck: SavedCheck;
  /** The path of the broker's socket. */
  readonly socket: string | undefined;
}

export class SentInputs {
  /** The last path component of the job's `file`. */
  readonly name: string | undefined;
  readonly #packs: readonly Pack[];
  readonly #list: Buffer;
  readonly guard: InputGuard;
  readonly failureNote: string;

  private constructor(
    found: FoundInputs,
    private readonly packCache: PackCache,
    readonly warnings: readonly string[],
  ) {
    this.name = [found.args['file'] ?? []].flat()[0]?.split('/').at(-1);
    this.#packs = packCache.take(found.files);
    this.#list = Buffer.from(JSON.stringify(listOf(found, this.#packs)));
    this.guard = guardOf(found);
    this.failureNote = startNoteOf(found);
  }

  /**
   * Scans and checks the inputs before any upload.
   * @param args the job's `file`, and the arguments that `inputs` names
   * @throws TaskError
   */
  static async find(
    task: InputTask,
    args: Readonly<Record<string, unknown>>,
    out: string | undefined,
    job: CheckedJob & Pick<TaskContext, 'cwd' | 'signal'>,
  ): Promise<SentInputs> {
    const { cwd = process.cwd(), signal } = job;
    const given = Object.entries(args).map(([name, value]) => [
      name,
      task.inputs.includes(name)
        ? inputPathsOf(name, value, cwd)
        : { paths: [pathOf(name, value, cwd)], isArray: false },
    ]);
    const earlierOutputs = out === undefined ? undefined : new EarlierOutputs({ task: job.task, out });
    const options = { cwd, limits: task.inputLimits, signal, earlierOutputs };
    const at = Date.now();
    const found = await scanInputs(Object.fromEntries(given), options);
    const file = task.inputs.includes('file') ? undefined : found.named.find(({ argument }) => argument === 'file');
    if (file !== undefined && found.folders.includes(String(found.args['file'])))
      throw new TaskError('invalid_args', `${file.path} is not a regular file; to send a folder, add "file" to inputs`);
    await checkWatched(found.named, out, () => isFromWatch(task.socket, job));
    await requireSentLogs(found);
    const saved = await task.savedCheck.warningsFor(job, { ...found, out, at });
    const inputs = new SentInputs(found, task.packCache, [...saved, ...(earlierOutputs?.warnings ?? [])]);
    if (inputs.#list.length <= MAX_LIST_BYTES) return inputs;
    inputs.release();
    throw new TaskError(
      'input_too_large',
      `the list of the inputs has more than ${MAX_LIST_BYTES} bytes; send an archive`,
    );
  }

  get request(): { readonly inputs: { readonly packs: number } } {
    return { inputs: { packs: this.#packs.length } };
  }

  /**
   * Uploads the packs in parallel. The pack with the most bytes to upload is staged first, so that no runner is
   * occupied before that upload has ended.
   */
  async stage(session: Pick<MediaSession, 'stage'>): Promise<void> {
    const named = this.#packs.map(({ input }, index) => ({ input, name: packName(index) }));
    named.sort((a, b) => b.input.missingBytes - a.input.missingBytes);
    const options = { label: 'stage the inputs' };
    const packs = named.map(({ input, name }) => session.stage(input, name, options));
    await Promise.all([...packs, session.stage(this.#list, LIST_NAME, options)]);
  }

  release(): void {
    this.packCache.release(this.#packs);
  }
}

/**
 * Returns a note for the error of a failed program, which says in which folder the program started. The note is
 * conditional, because the sender does not know whether the runner's task has a `working_dir`.
 */
function startNoteOf(found: FoundInputs): string {
  if (found.named.length === 0) return '';
  const folder = join(commonFolder(found.named.map(({ place }) => place)), startOf(found));
  return `; it started in the copy of ${folder}, unless its task has a working_dir`;
}

function listOf({ args, folders, files }: FoundInputs, packs: readonly Pack[]): InputList {
  const positions = new Map(
    packs.flatMap(({ versions, offsets }, pack) =>
      versions.map((version, at) => [version, { pack, offset: offsets[at] ?? 0 }] as const),
    ),
  );
  const listed = files.map((file) => ({
    path: file.path,
    bytes: Number(file.stats.size),
    ...(positions.get(versionOf(file)) ?? { pack: 0, offset: 0 }),
    mtimeMs: Math.min(Math.max(0, Number(file.stats.mtimeMs)), MAX_MTIME_MS),
    executable: (file.stats.mode & 0o111n) !== 0n,
  }));
  return { args, folders, files: listed };
}
