/**
 * Runs one command on a workspace, within its quota.
 *
 * A workspace that is already over its limits runs nothing. Otherwise the command runs while its disk use is watched.
 * Afterwards its temporary files are removed, what it wrote beyond a limit is truncated, and its result is classified.
 */
import { type RunPlace, runContainer } from '@reelhost/containers/container-run';
import type { Engine } from '@reelhost/containers/engine';
import { type ContainerPlan, TMP_BYTES, WORKSPACE } from '@reelhost/containers/hardening';
import { LABEL, sessionLabels } from '@reelhost/containers/labels';
import { TaskError } from '@reelhost/sdk';
import { ENGINE_PHRASES } from '@reelhost/session-ops/core/engine-phrases';
import { type CommandProblem, commandProblem, SpaceHints, WORKSPACE_FULL } from '../core/command-verdict.js';
import { dialectOf } from '../core/dialect.js';
import { layoutFor, REELBOLT_LAYOUT, REELBOLT_WORKSPACE } from '../core/image-layout.js';
import { TEMPORARY_FOLDER } from './agent/protocol.js';
import { agentCommand } from './agent/source.js';
import type { BoxSession, Command, CommandEnd } from './box.js';
import { type Breach, breachOf, type Gauges, watchDisk } from './disk-watch.js';
import type { Proven } from './proof.js';
import { runInside } from './run-inside.js';
import type { VolumeContainer } from './volume-container.js';

/** Added to a command's time limit to get its container's expiry time, after which other hosts may remove it. */
const SPARE_SEC = 60;
/** How long cleanup may delay the error of a stopped command. The next command finishes the cleanup. */
const TIDY_MS = 1_000;
/** The timeout for counting deleted files. It is short because the disk is not watched meanwhile. */
const DELETED_FILES_MS = 3_000;
/**
 * The size of /dev/shm if a command runs in ReelBolt's image. That image has Remotion's own browser, which passes
 * frames through shared memory.
 */
const REELBOLT_SHM_BYTES = 1024 ** 3;
/**
 * The folder in which Node 22 and later cache compiled code. It is beside the bundler's cache, and lasts as long as the
 * session. The cache takes a file for each module, so it is off if the workspace's quota is below `minBytes` or
 * `minFiles`.
 */
const COMPILE_CACHE = { folder: 'node_modules/.cache/node', minBytes: 512 * 1024 ** 2, minFiles: 20_000 };
/** Turns off npm's check for its own updates. Each command has a new home folder, so npm would check every time. */
const NO_NPM_UPDATE = 'npm_config_update_notifier=false';

/** Runs a command on a session's workspace. @throws TaskError, see CommandEnd */
export async function runCommand(
  place: Proven & RunPlace,
  session: BoxSession,
  { link, volume }: VolumeContainer,
  command: Command,
): Promise<CommandEnd> {
  // Measure the workspace first. This also throws if the workspace is lost, which keeps the command from running on a
  // new, empty volume.
  const before = await link.ask('room', {}, command.signal);
  const { containerRestarts } = link;
  const early = breachOf(before);
  if (early !== undefined) throw breachError(early, place);

  const stop = new AbortController();
  const over = new AbortController();
  const giveUp = new AbortController();
  const gauges: Gauges = {
    disk: () => link.ask('disk', {}, giveUp.signal),
    measure: () => link.ask('measure', {}, giveUp.signal),
    deletedBytes: () => deletedBytes(place.engine, session, giveUp.signal),
  };
  let breach: Breach | undefined;
  // Also stop the command if its disk use cannot be watched.
  const watched = watchDisk(gauges, before, over.signal).then(
    (found) => {
      breach = found;
      if (found !== undefined) stop.abort(breachError(found, place));
    },
    (error: Error) =>
      stop.abort(
        error instanceof TaskError
          ? error
          : new TaskError('container_unavailable', `the workspace cannot be measured: ${error.message}`, {
              cause: error,
            }),
      ),
  );
  const hints = new SpaceHints();
  const reading = (pass: (chunk: Buffer) => void) => (chunk: Buffer) => {
    hints.add(chunk.toString('latin1'));
    pass(chunk);
  };
  const labels = sessionLabels('command', session, command.timeoutSec + SPARE_SEC);
  const [ran] = await Promise.allSettled([
    runContainer(
      place,
      { ...place, ...containerOptions(place, session), labels, volume, slice: place.commandSlice },
      {
        ...command,
        signal: AbortSignal.any([command.signal, stop.signal]),
        onStdout: reading(command.onStdout),
        onStderr: reading(command.onStderr),
      },
    ),
  ]);
  over.abort();

  const isStopped = ran.status === 'rejected' && breach === undefined;
  const tidying = isStopped ? AbortSignal.timeout(TIDY_MS) : command.signal;
  const onLate = (): void => giveUp.abort();
  if (tidying.aborted) onLate();
  tidying.addEventListener('abort', onLate);
  try {
    await watched;
    const after = await link.ask('room', {}, tidying);
    const late = breachOf(after);
    // Fail a finished command only if it has exceeded its own quota, not if other programs have used up the disk's
    // reserve.
    const exceeded = ran.status === 'rejected' ? breach : late === 'quota' ? late : undefined;
    if (exceeded !== undefined || late === 'quota') await link.ask('trim', { sinceMs: before.atMs }, tidying);
    if (exceeded !== undefined) throw breachError(exceeded, place);
    if (ran.status === 'rejected') throw ran.reason;
    const { exitCode, durationMs, isOutputComplete } = ran.value;
    // If the volume container was restarted, assume that the same cause killed the command, unless the command
    // succeeded with complete output.
    if (link.containerRestarts !== containerRestarts && (exitCode !== 0 || !isOutputComplete))
      throw interruptionError();
    const { saysNoSpace, saysNoSharedMemory } = hints;
    const problem = commandProblem({ ...ran.value, ...after, saysNoSpace, saysNoSharedMemory });
    if (problem !== undefined) throw problemError(problem, { exitCode });
    return { exitCode, durationMs, isOutputComplete };
  } catch (error) {
    throw isStopped ? ran.reason : error;
  } finally {
    tidying.removeEventListener('abort', onLate);
  }
}

/** Ids of the containers in which commands of a session run now. */
export async function commandsOf(engine: Engine, session: BoxSession, signal: AbortSignal): Promise<string[]> {
  const filters = { label: [`${LABEL.folder}=${session.dir}`, `${LABEL.kind}=command`] };
  const running = await engine.call((abortSignal) => engine.docker.listContainers({ filters, abortSignal }), {
    signal,
  });
  return running.map(({ Id }) => Id);
}

function containerOptions({ markerPaths, quota }: Proven, session: BoxSession): Partial<ContainerPlan> {
  const dialect = dialectOf(session.spec);
  const isTheirImage = layoutFor(markerPaths, dialect) === REELBOLT_LAYOUT;
  const mountAt = isTheirImage || dialect === 'reelbolt' ? REELBOLT_WORKSPACE : WORKSPACE;
  const hasSpace = quota.workspaceBytes >= COMPILE_CACHE.minBytes && quota.workspaceFiles >= COMPILE_CACHE.minFiles;
  return {
    mountAt,
    variables: [NO_NPM_UPDATE, ...(hasSpace ? [`NODE_COMPILE_CACHE=${mountAt}/${COMPILE_CACHE.folder}`] : [])],
    temporaryFolder: `${mountAt}/${TEMPORARY_FOLDER}`,
    // Limit the size of each file. Unlike the quota, this limit is enforced by the kernel, so it also applies in /tmp
    // and while the executor cannot stop the command.
    maxFileBytes: Math.max(quota.workspaceBytes, TMP_BYTES),
    ...(isTheirImage && { shmBytes: REELBOLT_SHM_BYTES }),
  };
}

/**
 * Returns the size of the files that the command has deleted but keeps open, or 0 if that is unknown. Uncounted files
 * are still limited by the disk's reserve of free space.
 */
async function deletedBytes(engine: Engine, session: BoxSession, giveUp: AbortSignal): Promise<number> {
  const signal = AbortSignal.any([giveUp, AbortSignal.timeout(DELETED_FILES_MS)]);
  try {
    const [id] = await commandsOf(engine, session, signal);
    return id === undefined
      ? 0
      : Number(await runInside(engine, id, { Cmd: agentCommand('deleted-files') }, signal)) || 0;
  } catch {
    return 0;
  }
}

function interruptionError(): TaskError {
  const message =
    'the container engine stopped or restarted during the command; the workspace has its files, so run it again';
  return new TaskError('container_unavailable', message, { retryable: true });
}

function breachError(breach: Breach, { quota }: Proven): TaskError {
  if (breach === 'quota') return problemError(WORKSPACE_FULL, {});
  const message = `less than ${quota.reserveBytes} bytes are free on the container engine's disk; free some space there`;
  return new TaskError('disk_full', message, { retryable: true, details: { reason: 'host_reserve' } });
}

function problemError({ code, reason, message }: CommandProblem, details: { exitCode?: number }): TaskError {
  const text = code === 'memory_limit' ? `the command ran ${ENGINE_PHRASES.outOfMemory}: ${message}` : message;
  return new TaskError(code, text, { details: { reason, ...details } });
}
