/**
 * Manages a Remotion project on a runner, for an agent that writes, builds and renders. Everything that is written or
 * staged goes into a journal. If the runner is lost, another one restores the workspace from the journal, and the
 * interrupted op runs again. The journal lacks the files that commands have made, so the caller must run those commands
 * again.
 *
 * In work with an `executionId`, the client repeats the commands itself in two cases. One is that a restarted program
 * needs a new workspace while it is repeating its earlier run, for example because a call differs. The other is that
 * the gateway gave the runner to other work, because the program did not renew its job.
 */

import { extname } from 'node:path';
import type { Restoration } from '../core/restart-state.js';
import { OpFailed, ResultsDiffer } from '../errors.js';
import type { Destination, Places, Source } from '../files/places.js';
import type { Digest } from '../files/transfer.js';
import type { Json } from '../gateway/gateway-api.js';
import type { RunOptions } from '../media/media-session.js';
import type { OpLog } from '../restart/op-log.js';
import type { SessionContext } from '../session/context.js';
import { isReadOnly, type Step } from '../session/session.js';
import { type StageOptions, TransferSession } from '../session/transfer-session.js';
import type { Folded, Journal, StoredContent } from './journal.js';

/** How a command ended. A non-zero exit code is not an error, because an agent needs to read why a build fails. */
export interface CommandEnd {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** A file, folder or link of the workspace. */
export interface WorkspaceEntry {
  readonly path: string;
  /** `file`, `directory`, `link` or `other`. */
  readonly kind: string;
  readonly bytes: number;
}

/** The maximum number of files in one `hydrate` op. Each file has a URL, and an op is limited to 4 MiB. */
const FILES_AT_ONCE = 1_000;
/** The extensions from which Remotion derives a codec. */
const FORMATS = new Set([
  '.mp4',
  '.webm',
  '.mov',
  '.mkv',
  '.gif',
  '.mp3',
  '.wav',
  '.aac',
  '.m4a',
  '.m4b',
  '.mxf',
  '.ts',
  '.hevc',
]);

/** A session of the type `remotion.workspace-session`. */
export class WorkspaceSession extends TransferSession {
  readonly #journal: Journal;
  /** The steps that changed the workspace, with their results. `restore` repeats them if `isRebuilt` is set. */
  readonly #repeated: { readonly step: Step; readonly result: Json }[] = [];

  constructor(context: SessionContext, log: OpLog, places: Places, journal: Journal) {
    super(context, log, places);
    this.#journal = journal;
  }

  async writeFile(path: string, content: string | Uint8Array, options: { label?: string } = {}): Promise<void> {
    const encoding = typeof content === 'string' ? 'utf8' : 'base64';
    // Resumable work keeps this step until the work ends. To save memory, `kept` is later replaced by a reference to
    // the journal's copy.
    let kept: string | StoredContent = typeof content === 'string' ? content : Buffer.from(content).toString(encoding);
    await this.run({
      op: 'writeFile',
      path,
      label: options.label ?? `write ${path}`,
      args: async () => {
        const text = typeof kept === 'string' ? kept : (await this.#journal.read(kept)).toString(encoding);
        return { path, content: text, encoding };
      },
      record: async () => {
        if (typeof kept === 'string') kept = await this.#journal.wrote(path, Buffer.from(kept, encoding));
      },
    });
  }

  /** Reads a file of at most 4 MiB. @throws OpFailed file_too_large, and invalid_path if it is absent */
  readFile(path: string): Promise<Buffer> {
    return this.content('readFile', path);
  }

  /** Lists a folder with everything below it. */
  async listFiles(path = '.', depth?: number): Promise<WorkspaceEntry[]> {
    const args = { path, ...(depth !== undefined && { depth }) };
    const { entries } = await this.run({ op: 'listFiles', path, label: `list ${path}`, args: () => args });
    return (entries as WorkspaceEntry[]).map((entry) =>
      entry.kind === 'dir' ? { ...entry, kind: 'directory' } : entry,
    );
  }

  /** Deletes a file, or a folder with everything in it. */
  async deletePath(path: string): Promise<void> {
    await this.run({
      op: 'deletePath',
      path,
      label: `delete ${path}`,
      args: () => ({ path }),
      record: () => this.#journal.deleted(path),
    });
  }

  /** Brings a file into the workspace. */
  async stage(source: Source, path: string, options: StageOptions = {}): Promise<void> {
    const staging = this.staging(source, path, options).then(
      ({ step, key }): Step => ({ ...step, record: (result) => this.#journal.staged(path, result, key) }),
    );
    await this.runStage(source, staging);
  }

  /** Runs `npm run <script>` or `npx remotion <command>`. @throws OpFailed exec_not_allowed, timeout */
  async exec(command: 'npm' | 'npx', args: readonly string[], options: RunOptions = {}): Promise<CommandEnd> {
    const { timeoutSec = this.maxSec, label = [command, ...args].join(' ') } = options;
    const request = { command, args: structuredClone(args), timeoutSec };
    const step = { op: 'exec', label, args: () => request, timeoutSec };
    const { exitCode, stdout, stderr } = await this.run(step);
    return { exitCode: Number(exitCode), stdout: String(stdout), stderr: String(stderr) };
  }

  /**
   * Renders a composition and sends the result to `to`. `args` are flags of `remotion render`. The extension of
   * `outputName`, or else of the destination, chooses the format.
   * @throws OpFailed render_failed with the end of its output
   */
  async render(
    compositionId: string,
    to: Destination,
    options: RunOptions & { args?: readonly string[]; outputName?: string } = {},
  ): Promise<Digest> {
    const { args = [], label = `render ${compositionId}`, timeoutSec } = options;
    const { outputName = `${compositionId}${formatOf(to)}` } = options;
    // Default to H.264 for a `.mov` destination, so that callers that pass `--crf` keep working. Remotion would choose
    // ProRes, which refuses that flag.
    const isMov = options.outputName === undefined && outputName.endsWith('.mov');
    const codec = isMov && !args.some((flag) => /^--(?:codec|prores-profile)\b/.test(flag)) ? ['--codec=h264'] : [];
    const request = { compositionId, args: [...args, ...codec], outputName };
    return await this.sent({ op: 'render', label, timeoutSec, path: `out/${outputName}`, args: request }, to);
  }

  /** Reports `not_found` as `invalid_path`, so that callers get one code for an absent path from every runner. */
  protected override async perform(step: Step): Promise<Json> {
    const result = await super.perform(step).catch((error: unknown) => {
      if (!(error instanceof OpFailed) || error.reason !== 'not_found') throw error;
      throw new OpFailed(error.op, 'invalid_path', error.detail);
    });
    if (this.log.isResumable && !isReadOnly(step) && step.isUnlogged !== true) this.#repeated.push({ step, result });
    return result;
  }

  protected override async restore(attempt: (step: Step) => Promise<Json>, how: Restoration): Promise<void> {
    if (how.earlierFiles === 'inSession') return;
    if (how.earlierFiles === 'inJournal') await this.#journal.adoptEarlier();
    if (how.earlierFiles === 'unwanted' && (await this.#journal.dropEarlier())) this.log.journalDropped();
    if (!how.isRebuilt) return await this.#hydrate(attempt, await this.#journal.fold());
    await this.#hydrate(attempt, this.#journal.foldEarlier());
    for (const { step, result } of this.#repeated) {
      const now = await attempt(step.replay ?? step);
      const compared = step.op === 'stage' ? 'sha256' : 'exitCode';
      if (now[compared] !== result[compared]) throw new ResultsDiffer(step.label, result, now);
    }
  }

  async #hydrate(attempt: (step: Step) => Promise<Json>, { written, deleted }: Folded): Promise<void> {
    for (const path of deleted) await attempt({ op: 'deletePath', label: `delete ${path}`, args: () => ({ path }) });
    for (let at = 0; at < written.length; at += FILES_AT_ONCE) {
      const files = written.slice(at, at + FILES_AT_ONCE);
      const fresh = async ({ path, sha256, blobKey }: (typeof files)[number]): Promise<Json> => ({
        path,
        sha256,
        url: await this.places.store.presign({ method: 'GET', key: blobKey }),
      });
      const args = async (): Promise<Json> => ({ manifest: await Promise.all(files.map(fresh)) });
      const identity = (): unknown => files.map(({ path, sha256 }) => [path, sha256]);
      await attempt({ op: 'hydrate', label: 'bring the workspace back', args, identity });
    }
  }
}

/** Returns the destination's extension, or `.mp4` for a stream or a name such as `film.tmp` that names no format. */
function formatOf(to: Destination): string {
  const extension = extname(typeof to === 'string' ? to : 'key' in to ? to.key : '').toLowerCase();
  return FORMATS.has(extension) ? extension : '.mp4';
}
