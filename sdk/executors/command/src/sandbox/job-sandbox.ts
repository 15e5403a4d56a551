/**
 * The sandbox of one job. It never lets a program start outside.
 *
 * Order of events: `prepare` finds bubblewrap and what to show → `wrap` gives the command line → the program runs →
 * after a success, `deliver` moves its outputs from the stand-in to their place → `close`, in every case.
 */
import { basename, dirname, relative } from 'node:path';
import { flushTree, isWithin, MAX_DEPTH, type runScript } from '@reelhost/daemon/internal';
import { type TaskContext, TaskError } from '@reelhost/sdk';
import { confined, memoryFolder } from '@reelhost/session-ops/internal';
import type { ChildRequest } from '@reelhost/session-ops/process/child';
import type { ProgramLimits } from '@reelhost/session-ops/process/resource-watch';
import { Delivery } from '../files/delivery.js';
import { isFromWatch } from '../files/job-origin.js';
import { type RunFiles, shortList } from '../files/output-rule.js';
import type { Launch } from '../program/launch.js';
import { hiddenPathsIn } from './hidden-paths.js';
import { isAt, JobView, type StandIn } from './job-view.js';
import { Layout } from './layout.js';
import { brokenSandbox, findMechanism, type Mechanism } from './mechanism.js';
import { checkInputs, namesWritten, type StartFolders, showNamedInputs, TRY_OVERLAY } from './named-inputs.js';
import { sandboxVariables, taskFilter } from './profile.js';
import { routeOf } from './route.js';
import { INFO_WORDS, PRELUDE, SandboxStart } from './sandbox-start.js';
import { prune } from './stand-in.js';
import { ownersPaths, type SandboxedTask, taskView } from './task-view.js';

/** The kernel's limit only stops a fork bomb between two polls. It is higher, so that the watch can name the key. */
const KERNEL_PROCESS_FACTOR = 2;
const SPARE_PROCESSES = 16;
/** A shell touches the paths first. On a mount that hangs, a call of this process would hold up other jobs. */
const TOUCH = 'PATH=$1 command -v -- "$2"; shift 2; for path do [ -e "$path" ]; done; :';

type Job = Pick<TaskContext, 'jobId' | 'task' | 'signal'>;
type Start = Pick<Launch, 'cwd' | 'env' | 'files' | 'outputs'>;

export class JobSandbox {
  readonly #env: Record<string, string>;
  #mechanism: Mechanism | undefined;
  #view = new JobView(new Layout());
  #start = new SandboxStart([], []);
  #delivery: Delivery | undefined;
  #standIn: StandIn | undefined;
  /** The folders in memory where a program is likely to put a result, with the prefix that names them in a warning. */
  readonly #listed = new Map<string, string>();
  #startFolders: StartFolders = { overlays: [], readOnly: [] };
  #home: string | undefined;

  constructor(
    private readonly task: SandboxedTask,
    private readonly limits: ProgramLimits,
    private readonly launch: Start,
    private readonly job: Job,
    private readonly run: typeof runScript,
  ) {
    this.#env = sandboxVariables(launch.env, task.sandbox.variables);
  }

  /** @returns false if the working directory cannot be entered @throws TaskError, or the reason of the job's signal */
  async prepare(host: { readonly env: NodeJS.ProcessEnv; readonly socket?: string | undefined }): Promise<boolean> {
    const { task, limits, job } = this;
    const { cwd, files: { inputs = [], out, named, outFolder, copy } = {} } = this.launch;
    this.#mechanism = await findMechanism(host.env, limits.tasks * KERNEL_PROCESS_FACTOR + SPARE_PROCESSES);
    const { bwrap, options } = this.#mechanism;
    const inMemory = (path: string): string[] => memoryFolder(path, limits.memoryBytes, options);
    const paths = [cwd, ...inputs, ...(out === undefined ? [] : [out]), ...ownersPaths(task)];
    await this.run(TOUCH, [this.#env['PATH'] ?? '', task.program, ...paths], job.signal);
    const view = new JobView(await taskView(task, this.#env, inMemory));
    this.#view = view;
    this.#home = (await routeOf(this.#env['HOME'] ?? '/'))?.real;
    let isWatched: Promise<boolean> | undefined;
    const mayFollowLinks = async (): Promise<boolean> => {
      isWatched ??= isFromWatch(host.socket, job);
      return !(await isWatched);
    };
    const canOverlay = async (folder: string): Promise<boolean> =>
      (await this.run(TRY_OVERLAY, [bwrap, folder], job.signal)).exitCode === 0;
    try {
      if (copy !== undefined) await view.addCopy(copy);
      if (named !== undefined)
        this.#startFolders = await showNamedInputs(view, {
          task,
          paths: inputs,
          cwd,
          inMemory,
          mayFollowLinks,
          canOverlay,
        });
      else
        for (const input of inputs)
          this.#listed.set(dirname(await view.addInput(input, mayFollowLinks)), 'beside file: ');
      // An offered job's inputs were checked before they travelled.
      const guard = named !== undefined && copy === undefined ? await checkInputs(named, cwd, out, job) : inputs[0];
      if (out !== undefined) {
        this.#delivery = new Delivery(out, guard ?? '', job, task.replace);
        await this.#delivery.prepare();
        this.#standIn = await view.addStandIn(out, await this.#delivery.open(), mayFollowLinks, outFolder);
      }
    } catch (error) {
      throw fileError(error);
    }
    const workingDir = await view.addWorkingDir(cwd, inMemory);
    if (workingDir === undefined) return false;
    this.#listed.set(workingDir, './');
    for (const folder of this.#listed.keys())
      if (view.layout.mountOf(folder)?.kind !== 'memory') this.#listed.delete(folder);
    for (const folder of this.#startFolders.overlays) {
      const way = relative(workingDir, folder);
      this.#listed.set(folder, isWithin(folder, workingDir) ? `./${way && `${way}/`}` : `${way}/`);
    }
    this.#start = new SandboxStart(view.layout.memoryFolders, [...this.#listed.keys()]);
    return true;
  }

  /** The fields that make a request start `command` inside. `onBuilt` gets the pid of the sandbox's first process. */
  wrap(
    command: readonly string[],
    onBuilt: (pid: number) => void,
  ): Pick<ChildRequest, 'program' | 'argv' | 'cwd' | 'env' | 'inputs' | 'sandbox'> {
    if (this.#mechanism === undefined) throw new Error('the sandbox is not prepared');
    const { bwrap, options } = this.#mechanism;
    // Not in bubblewrap's own environment, where a variable such as LD_PRELOAD would act outside.
    const variables = Object.entries(this.#env).flatMap(([name, value]) => ['--setenv', name, value]);
    if (variables.some((word) => word.includes('\0'))) throw new TaskError('invalid_args', 'a variable contains NUL');
    const words = [...INFO_WORDS, ...this.#view.layout.words(), ...variables, '--chdir', this.launch.cwd];
    const mayStart = (pid: number): boolean => {
      onBuilt(pid);
      return !this.job.signal.aborted;
    };
    return {
      ...confined(bwrap, options, { words, filter: taskFilter(process.arch) }, [...PRELUDE, ...command]),
      cwd: '/',
      env: {},
      sandbox: {
        files: this.#view.handles.map(({ fd }) => fd),
        attend: (info, channel, tree) => this.#start.attend(info, channel, tree, mayStart),
      },
    };
  }

  /** The size of the sandbox's files in memory. */
  readonly fileBytes = (): number => this.#start.fileBytes();

  /** @param stderr the beginning of that stream @throws SandboxUnavailable if the run has ended before its program */
  requireBuilt(stderr: string): void {
    if (!this.#start.isBuilt) throw brokenSandbox(stderr.trim().split('\n')[0] || 'bwrap has ended without a message');
  }

  /** Puts the outputs on the disk and into their place. @throws TaskError */
  async deliver(): Promise<Omit<RunFiles, 'out'> & { warnings: string[] }> {
    const { hasOutputs, ignored, warnings } = await this.#commit().catch((error: unknown) =>
      Promise.reject(fileError(error)),
    );
    for (const [folder, prefix] of this.#listed)
      ignored.push(...this.#results(folder, await this.#namesWritten(folder)).map((name) => prefix + name));
    return { hasOutputs, leftovers: shortList(ignored), warnings };
  }

  /** A sentence for the host's log, if the text mentions paths that the sandbox hides. */
  async hintFor(text: string): Promise<string | undefined> {
    const hidden = await hiddenPathsIn(text, this.#view.layout, this.run, this.launch.files?.copy);
    if (hidden.length === 0) return undefined;
    return `the sandbox hides ${hidden.join(', ')}; if the program itself needs that, add it to sandbox = { read = […] }`;
  }

  /** What the error of a failed program says about its sandbox. */
  describe(): string {
    const [folder] = this.#startFolders.readOnly;
    if (folder === undefined) return 'it ran in a sandbox';
    const why = 'bubblewrap cannot put an overlay on it, which takes version 0.11 and a file system that allows it';
    return `it ran in a sandbox, where ${folder} is read-only because ${why}`;
  }

  async close(): Promise<void> {
    this.#start.close();
    await this.#delivery?.discard(this.#standIn?.to).catch(() => undefined);
    await this.#view.close();
  }

  async #commit(): Promise<{ hasOutputs: boolean; ignored: string[]; warnings: string[] }> {
    const standIn = this.#standIn;
    if (standIn === undefined) return { hasOutputs: false, ignored: [], warnings: [] };
    const { folder } = standIn;
    const scaffold = new Set([...this.#view.layout.scaffoldIn(folder)].map((path) => relative(folder, path)));
    const { hasOutputs, ignored } = await prune(`${standIn.from}/.`, basename(this.launch.files?.out ?? ''), scaffold);
    if (!(await isAt(standIn.from, standIn.path)))
      throw new TaskError(
        'output_blocked',
        `the outputs waited in ${folder}, but were moved or removed while the job ran`,
      );
    if (hasOutputs && this.launch.outputs?.length !== 0)
      await flushTree(standIn.path, { entries: Number.POSITIVE_INFINITY, depth: MAX_DEPTH }, () => true).catch(
        flushFailed,
      );
    this.job.signal.throwIfAborted();
    const warnings = hasOutputs ? ((await this.#delivery?.commit(standIn)) ?? []) : [];
    return { hasOutputs, warnings, ignored: ignored.filter((name) => !this.#isSetting(folder, name)) };
  }

  async #namesWritten(folder: string): Promise<string[]> {
    const isOverlay = this.#view.layout.mountOf(folder)?.isOverlay === true;
    return isOverlay ? namesWritten(this.#start.pathTo(folder), folder) : this.#start.namesIn(folder);
  }

  #results(folder: string, names: readonly string[]): string[] {
    const scaffold = this.#view.layout.scaffoldIn(folder);
    return names.filter((name) => !scaffold.has(`${folder}/${name}`) && !this.#isSetting(folder, name)).sort();
  }

  /** Programs keep their caches and settings in the home. */
  #isSetting(folder: string, name: string): boolean {
    return folder === this.#home && name.startsWith('.');
  }
}

function flushFailed(cause: Error): never {
  throw new TaskError('flush_failed', `the program succeeded, but its files may not be on disk: ${cause.message}`, {
    cause,
  });
}

function fileError(cause: unknown): unknown {
  const { code, syscall, message } = cause as NodeJS.ErrnoException;
  if (cause instanceof TaskError || syscall === undefined) return cause;
  return new TaskError(code === 'ENOSPC' || code === 'EDQUOT' ? 'disk_full' : 'file_error', message, { cause });
}
