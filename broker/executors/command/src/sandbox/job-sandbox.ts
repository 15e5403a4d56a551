/**
 * Builds the sandbox of one job, and never lets its program start outside.
 *
 * Order of events: `build` finds bubblewrap and the paths to mount → `wrap` gives the command line → the program runs →
 * after a success, `deliver` moves its outputs from the staging folder to the output folder → `close`, in every case.
 */
import { diskErrorCode } from '@reelhost/daemon/fs/disk-errors';
import type { runScript } from '@reelhost/daemon/platform/fixed-script';
import { fileErrorMessage, fullDiskCode } from '@reelhost/protocol/internal';
import { type TaskContext, TaskError } from '@reelhost/sdk';
import type { ChildRequest } from '@reelhost/session-ops/process/child';
import type { ProgramLimits } from '@reelhost/session-ops/process/resource-watch';
import { confined, memoryFolder } from '@reelhost/session-ops/sandbox/bubblewrap';
import { INFO_WORDS, SANDBOX_FDS } from '@reelhost/session-ops/sandbox/sandbox-link';
import { Delivery } from '../files/delivery.js';
import { originalsOf } from '../files/job-files.js';
import { isFromWatch } from '../files/job-origin.js';
import { type RunFiles, shortList } from '../files/output-rule.js';
import type { Launch } from '../program/launch.js';
import { sandboxPythonLines } from '../python-lines.js';
import { showCompanions } from './database-companions.js';
import { DroppedFiles } from './dropped-files.js';
import { hiddenPathsIn } from './hidden-paths.js';
import { type ShownInputs, showInputs } from './job-inputs.js';
import { JobOutputs } from './job-outputs.js';
import { JobView } from './job-view.js';
import { brokenSandbox, findMechanism, type Mechanism } from './mechanism.js';
import { TRY_OVERLAY } from './named-inputs.js';
import { sandboxVariables, taskFilter } from './profile.js';
import { routeOf, routesOf, strictRouteOf } from './route.js';
import { PRELUDE, SandboxStart } from './sandbox-start.js';
import { surveyOf } from './survey.js';
import { ownersPaths, type SandboxedTask, type TaskView, taskView } from './task-view.js';
import { type AccountFile, accountFiles } from './user-account.js';
import { fontPaths, type Touch } from './user-fonts.js';
import { makeFontsWritable } from './writable-fonts.js';

/**
 * The kernel's process limit is this many times the task's `max_processes`, plus a few spare processes. `ResourceWatch`
 * therefore normally acts first, with an error that names `max_processes`, and the kernel only stops a fork bomb
 * between two of its polls.
 */
const KERNEL_PROCESS_FACTOR = 2;
const SPARE_PROCESSES = 16;
/**
 * A shell script that accesses the paths before this process does, so that a hung mount blocks only the script. A
 * blocked system call in this process would stall other jobs.
 */
const TOUCH = 'PATH=$1 command -v -- "$2"; shift 2; for path do [ -e "$path" ]; done; :';

export interface SandboxRequest {
  readonly task: SandboxedTask;
  readonly limits: ProgramLimits;
  readonly launch: Pick<Launch, 'cwd' | 'env' | 'files' | 'outputs'>;
  readonly job: Pick<TaskContext, 'jobId' | 'task' | 'signal'>;
  readonly host: { readonly env: NodeJS.ProcessEnv; readonly socket?: string | undefined };
  readonly run: typeof runScript;
}

interface Parts {
  readonly env: Readonly<Record<string, string>>;
  readonly mechanism: Mechanism;
  readonly common: TaskView;
  /** The read-only files whose content comes from this process. */
  readonly supplied: readonly AccountFile[];
  readonly view: JobView;
  readonly inputs: ShownInputs;
  readonly outputs: JobOutputs | undefined;
  readonly dropped: DroppedFiles;
  /** The total size of the font files that were copied into the sandbox. They do not count towards the job's memory. */
  readonly fontBytes: number;
}

export class JobSandbox {
  readonly #start: SandboxStart;

  private constructor(
    private readonly request: SandboxRequest,
    private readonly parts: Parts,
  ) {
    this.#start = new SandboxStart(parts.view.layout.memoryFolders, parts.dropped.folders);
  }

  /** @returns undefined if the working directory cannot be entered @throws TaskError, or the reason of the job's signal */
  static async build(request: SandboxRequest): Promise<JobSandbox | undefined> {
    const { task, limits, launch, job, host, run } = request;
    const { cwd, files } = launch;
    const { out } = files;
    const { env, files: python } = sandboxPythonLines(sandboxVariables(launch.env, task.sandbox.variables));
    const mechanism = await findMechanism(host.env, limits.tasks * KERNEL_PROCESS_FACTOR + SPARE_PROCESSES, job.signal);
    const inMemory = (path: string): string[] => memoryFolder(path, limits.memoryBytes, mechanism.options);
    const canOverlay = async (folder: string): Promise<boolean> =>
      (await run(TRY_OVERLAY, [mechanism.bwrap, folder], job.signal)).exitCode === 0;
    const mayFollowLinks = linkRuleOf(request);
    const paths = [cwd, ...originalsOf(files), ...(out === undefined ? [] : [out.path]), ...ownersPaths(task)];
    const touch: Touch = (all) => run(TOUCH, [env['PATH'] ?? '', task.program, ...all], job.signal);
    await touch([...paths, ...fontPaths(env)]);
    const [common, account] = await Promise.all([taskView(task, env, inMemory, touch), accountFiles()]).catch(
      (error: unknown) => Promise.reject(fileError(error, launch)),
    );
    const supplied = [...account, ...python];
    const view = new JobView(common.layout);
    let outputs: JobOutputs | undefined;
    try {
      const options = { task, cwd, inMemory, mayFollowLinks, canOverlay, privateSettings: common.privateSettings };
      const inputs = await showInputs(view, files, options, job);
      const singleFiles = [...inputs.singleFiles, ...common.files];
      if (out === undefined) await showCompanions(view, singleFiles);
      else {
        const delivery = new Delivery(out.path, inputs.guard, job, task.replace, common.files);
        const start = (await strictRouteOf(cwd))?.real;
        outputs = await JobOutputs.open(view, {
          out,
          delivery,
          cwd: start,
          file: inputs.file,
          singleFiles,
          mayFollowLinks,
        });
      }
      const workingDir = await view.addWorkingDir(cwd, inMemory);
      if (workingDir === undefined) return await release({ view, outputs });
      const fontBytes = await makeFontsWritable(view, common.fonts, inMemory, limits.memoryBytes);
      const dropped = new DroppedFiles(view.layout, inputs, workingDir, (await routeOf(env['HOME'] ?? '/'))?.real);
      return new JobSandbox(request, { env, mechanism, common, supplied, view, inputs, outputs, dropped, fontBytes });
    } catch (error) {
      await release({ view, outputs });
      throw fileError(error, launch);
    }
  }

  /**
   * Returns the request fields that start `command` in the sandbox. `onBuilt` receives the pid of its first process.
   */
  wrap(
    command: readonly string[],
    onBuilt: (pid: number) => void,
  ): Pick<ChildRequest, 'program' | 'argv' | 'cwd' | 'env' | 'inputs' | 'sandbox'> {
    const { launch, job } = this.request;
    const { env, mechanism, supplied, view } = this.parts;
    const { bwrap, options } = mechanism;
    // Keep the variables out of bubblewrap's own environment, where one such as LD_PRELOAD would act outside the
    // sandbox.
    const variables = Object.entries(env).flatMap(([name, value]) => ['--setenv', name, value]);
    if (variables.some((word) => word.includes('\0'))) throw new TaskError('invalid_args', 'a variable contains NUL');
    const nextFd = SANDBOX_FDS.files + view.handles.length;
    const names = supplied.flatMap(({ path }, at) => ['--ro-bind-data', String(nextFd + at), path]);
    const words = [...INFO_WORDS, ...view.layout.words(), ...names, ...variables, '--chdir', launch.cwd];
    const mayStart = (pid: number): boolean => {
      onBuilt(pid);
      return !job.signal.aborted;
    };
    return {
      ...confined(bwrap, options, { words, filter: taskFilter(process.arch, options) }, [...PRELUDE, ...command]),
      cwd: '/',
      env: {},
      sandbox: {
        files: [...view.handles.map(({ fd }) => fd), ...supplied.map(({ bytes }) => bytes)],
        attend: (info, channel, tree) => this.#start.attend(info, channel, tree, mayStart),
      },
    };
  }

  /** The size of the sandbox's files in memory. */
  readonly fileBytes = (): number => Math.max(0, this.#start.fileBytes() - this.parts.fontBytes);

  /** Whether bubblewrap has built the sandbox. Until then, all output is bubblewrap's. */
  get isBuilt(): boolean {
    return this.#start.isBuilt;
  }

  /**
   * Whether it is worth building the sandbox again: the program has not started, and a file that was to be mounted or
   * hidden has been replaced, moved or removed.
   */
  async isOutdated(): Promise<boolean> {
    if (this.isBuilt) return false;
    const { view, common } = this.parts;
    return (await view.isOutdated()) || (await routesOf(common.privateSettings)).length < common.privateSettings.length;
  }

  /**
   * @param stderr the beginning of the run's standard error
   * @throws SandboxUnavailable if the run ended before its program started
   */
  requireBuilt(stderr: string): void {
    if (!this.#start.isBuilt) throw brokenSandbox(stderr.trim().split('\n')[0] || 'bwrap has ended without a message');
  }

  /** Delivers the outputs, and lists what else the program has written. @throws TaskError */
  async deliver(): Promise<Omit<RunFiles, 'out'> & { warnings: readonly string[] }> {
    const { launch, job } = this.request;
    const { outputs, dropped } = this.parts;
    const committed = await outputs
      ?.commit(launch.outputs?.length !== 0, job.signal)
      .catch((error: unknown) => Promise.reject(fileError(error, launch)));
    const besideOut = committed === undefined ? [] : dropped.withoutSettings(committed.folder, committed.ignored);
    return {
      hasOutputs: committed?.hasOutputs ?? false,
      leftovers: shortList([...besideOut, ...(await dropped.likelyResults(this.#start))]),
      strays: shortList([...(committed?.strays ?? []), ...(await dropped.elsewhereInHome(this.#start))]),
      warnings: committed?.warnings ?? [],
    };
  }

  /** Returns a hint for the host's log if the text mentions paths that the sandbox hides. */
  async hintFor(text: string): Promise<string | undefined> {
    const { launch, run } = this.request;
    const copy = launch.files.kind === 'fleetCopy' ? launch.files.folder : undefined;
    const { common, env } = this.parts;
    const hidden = await hiddenPathsIn(text, { ...common, path: env['PATH'] ?? '', copy }, run);
    if (hidden.length === 0) return undefined;
    return `the sandbox hides ${hidden.join(', ')}; if the program itself needs that, add it to sandbox = { read = […] }`;
  }

  /** Returns phrases for the output of `reelhost doctor` that say which paths the sandbox shows and hides. */
  survey(): Promise<string[]> {
    return surveyOf(this.parts.common, this.parts.env['PATH'] ?? '');
  }

  /** Returns a note for a failed program's error, which says that it ran in a sandbox and what may have limited it. */
  describe(stderr: string): string {
    // Look for the disk-full message as well as measuring the in-memory files, because many programs remove their
    // temporary files before they exit.
    if (this.#start.fileBytes() >= this.request.limits.memoryBytes || stderr.includes('No space left on device'))
      return "it ran in a sandbox, where files in /tmp and the home count towards the task's max_memory_gib";
    const [folder] = this.parts.inputs.readOnly;
    if (folder === undefined) return 'it ran in a sandbox';
    const why = 'bubblewrap cannot put an overlay on it, which takes version 0.11 and a file system that allows it';
    return `it ran in a sandbox, where ${folder} is read-only because ${why}`;
  }

  async close(): Promise<void> {
    this.#start.close();
    await release(this.parts);
  }
}

/**
 * Returns a function that says whether the job's paths may contain links. They may not if a watch has submitted the
 * job. The function asks the broker at most once.
 */
function linkRuleOf({ host, job }: SandboxRequest): () => Promise<boolean> {
  let isWatched: Promise<boolean> | undefined;
  return async () => {
    isWatched ??= isFromWatch(host.socket, job);
    return !(await isWatched);
  };
}

async function release({ view, outputs }: Pick<Parts, 'view' | 'outputs'>): Promise<undefined> {
  await outputs?.discard();
  await view.close();
}

function fileError(cause: unknown, { files, cwd }: SandboxRequest['launch']): unknown {
  const { syscall, path } = cause as NodeJS.ErrnoException;
  if (cause instanceof TaskError || syscall === undefined) return cause;
  const diskError = diskErrorCode(cause);
  if (diskError !== undefined) {
    // Name the job's own paths instead of one in /proc, which would mean nothing to the user.
    const named = [...originalsOf(files), files.out?.path ?? cwd];
    const place = path?.startsWith('/proc/') === false ? path : shortList(named).join(' or ');
    return new TaskError(
      'file_error',
      `cannot access ${place} (${diskError}); check the disk or share, and try again`,
      { cause },
    );
  }
  const type = fullDiskCode(cause) === undefined ? 'file_error' : 'disk_full';
  return new TaskError(type, fileErrorMessage(cause), { cause });
}
