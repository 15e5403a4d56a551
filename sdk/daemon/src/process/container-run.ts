/**
 * Stops the container of a user's `docker run` or `podman run`. The container belongs to the container engine, so it
 * survives when its client, the `docker` or `podman` process, is killed. A label is therefore added to the command, by
 * which the container is later found and stopped.
 *
 * Known limits: the label changes if the machine is renamed or the state directory moves. A container that the
 * container engine is slow to create may stay until `docker rm`, and Podman may still list a killed one as "Up" or
 * "Stopping". On macOS, a program that keeps printing can miss the SIGTERM that follows the death of its executor.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, realpathSync, statSync } from 'node:fs';
import { hostname } from 'node:os';
import { basename } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as wait } from 'node:timers/promises';

/** A user's command. Its working directory and environment decide which container engine it contacts. */
export interface ClientCommand {
  readonly program: string;
  readonly argv: readonly string[];
  /** Default: that of this process. */
  readonly cwd: string | undefined;
  readonly env: Readonly<Record<string, string>>;
}

/**
 * The job or executor to which a container belongs. `id` must be the same in every attempt of a job, and in every start
 * of an executor.
 */
export interface ContainerOwner {
  readonly stateDir: string | undefined;
  readonly kind: 'job' | 'executor';
  readonly id: string;
}

/** A command whose `argv` includes the label. */
export interface ContainerRun extends ClientCommand {
  readonly label: string;
  /** The seconds that a container without `--stop-timeout` gets to stop, in place of Docker's default of 10. */
  readonly defaultStopSec?: number;
}

export interface ContainerStopOptions {
  /**
   * When this signal aborts, `stopContainer` waits for at most `handoverMs` more. The container's stop goes on, even
   * after this process has exited.
   */
  readonly detach: AbortSignal;
  /** Default: 0. */
  readonly handoverMs?: number;
  /** How long the `docker` or `podman` process had run, if the host has just ended it. */
  readonly clientMs?: number;
  /** Called once, if a container takes a while to stop. */
  readonly onWait: () => void;
}

const CLIENTS = ['docker', 'podman'];
/**
 * How long the container engine may take to list containers. Stopping one has no time limit, because the user's
 * `--stop-timeout` may be of any length.
 */
const ENGINE_TIMEOUT_MS = 15_000;
const FIRST_CHECK_MS = 500;
const CHECK_INTERVAL_MS = 3_000;
const POLL_MS = 100;
/**
 * A `docker run` that is ended within this time may have requested a container that the container engine does not list
 * yet.
 */
const STARTING_MS = 10_000;
/** How long a requested container may take to appear in the container engine's list. */
const CREATION_MS = 2_000;
const NO_CONTAINER = 3;

// The scripts get the working directory, the client program, the label and `defaultStopSec` as arguments. They run `cd`
// themselves, because Node's `cwd` option would block on a hung mount, and fail if the job has removed the directory.
const LIST_SCRIPT = `cd "$1" 2>/dev/null || cd /; exec "$2" ps --all --filter "label=$3" --format '{{.State}}'`;
// This script runs `stop` with SIGCONT as the signal, which only starts the `--stop-timeout`. `docker run` has already
// passed SIGTERM to the container, and a second one could interrupt a program that is saving its work.
// `--all` includes a container that is still starting, and one that Podman is stopping already.
const CONT_SCRIPT = `cd "$1" || cd /
ids=$("$2" ps --all --quiet --filter "label=$3") || exit 1
[ -n "$ids" ] || exit ${NO_CONTAINER}
limit=
[ -z "$4" ] || case $("$2" container inspect --format '{{json .Config.StopTimeout}}' $ids) in null*) limit="-t $4" ;; esac
"$2" stop --signal CONT $limit $ids`;
// The script falls back to a plain `stop`, because Podman has no `--signal`, and neither has Docker before version 23.
// It also removes containers that never started, whose start time is in the year 1. `--rm` leaves those, and they would
// block their `--name`.
// It does not list the containers again, because by then it could find the container of the job's next attempt.
const STOP_SCRIPT = `${CONT_SCRIPT} || "$2" stop $limit $ids; stopped=$?
for id in $ids; do
  case $("$2" container inspect --format '{{.State.StartedAt}}' $id) in 0001-*) "$2" rm --volumes $id ;; esac
done
[ $stopped = 0 ]`;

// `--all` includes a container that Podman is stopping. `kill` reports one that has ended, and goes on to the others.
const KILL_SCRIPT = `cd "$1" || cd /
ids=$("$2" ps --all --quiet --filter "label=$3") && [ -n "$ids" ] && exec "$2" kill $ids`;

export function isContainerClient(program: string): boolean {
  return CLIENTS.includes(basename(program));
}

/**
 * Labels the command with `owner`, the job or executor that it belongs to. Returns undefined unless `run` or
 * `container run` directly follows `docker` or `podman`.
 */
export function containerRunOf(command: ClientCommand, owner: ContainerOwner): ContainerRun | undefined {
  const { program, argv, cwd, env } = command;
  const at = argv[0] === 'container' ? 1 : 0;
  if (!isContainerClient(program) || argv[at] !== 'run') return undefined;
  const digest = createHash('sha256').update(JSON.stringify([hostIdentity(owner.stateDir), owner.id]));
  const label = `reelhost.started-by=${owner.kind}-${digest.digest('hex').slice(0, 32)}`;
  return { program, argv: argv.toSpliced(at + 1, 0, '--label', label), cwd, env, label };
}

/**
 * Identifies this host by its name, machine id and state directory. The directory's path alone is not enough, because
 * hosts on other machines or in containers can have the same path and share a container engine.
 */
function hostIdentity(stateDir: string | undefined): unknown[] {
  const sources = [
    hostname,
    () => readFileSync('/etc/machine-id', 'utf8'),
    () => stateDir && [realpathSync(stateDir), statSync(stateDir).ino],
  ];
  return sources.map((read) => {
    try {
      return read();
    } catch {
      return stateDir;
    }
  });
}

/**
 * Starts the container's `--stop-timeout` while `docker run` still runs, if that is possible without a second SIGTERM.
 */
export function startStopTimeout(run: ContainerRun): void {
  startDetached(CONT_SCRIPT, run)
    .on('error', () => undefined)
    .unref();
}

/** Sends SIGKILL to the containers with this label, whatever their `--stop-timeout`. It does not wait for them. */
export function killContainer(run: ContainerRun): void {
  startDetached(KILL_SCRIPT, run)
    .on('error', () => undefined)
    .unref();
}

/**
 * Stops the containers with this label, and removes those that have never started. Waits for as long as the engine
 * answers. Never rejects.
 * @returns a warning, if a container may still run
 */
export async function stopContainer(run: ContainerRun, options: ContainerStopOptions): Promise<string | undefined> {
  const detached = new AbortController();
  let handover: NodeJS.Timeout | undefined;
  const onDetach = (): void => {
    handover = setTimeout(() => detached.abort(), options.handoverMs);
  };
  if (options.detach.aborted) onDetach();
  else options.detach.addEventListener('abort', onDetach);
  let script: ChildProcess | undefined;
  try {
    script = startDetached(STOP_SCRIPT, run);
    let exitCode = await awaitScript(script, run, detached.signal, options.onWait);
    if (exitCode === NO_CONTAINER && (await appearsLate(run, options.clientMs, detached.signal))) {
      script = startDetached(STOP_SCRIPT, run);
      exitCode = await awaitScript(script, run, detached.signal, options.onWait);
    }
    if (exitCode !== NO_CONTAINER) await confirmStop(run, exitCode === 0, detached.signal);
    return undefined;
  } catch (error) {
    if (detached.signal.aborted) return warningOf(run, 'a stop or restart does not wait for it');
    // Kill the script, because it would stop the next attempt's container if the container engine recovered later.
    killScript(script);
    return warningOf(run, (error as Error).message);
  } finally {
    script?.unref();
    clearTimeout(handover);
    options.detach.removeEventListener('abort', onDetach);
  }
}

/** Waits for the stop script. @returns its exit code @throws if the container engine stops answering first */
async function awaitScript(
  script: ChildProcess,
  run: ContainerRun,
  detached: AbortSignal,
  onWait: () => void,
): Promise<number | null> {
  const exited = new AbortController();
  script.once('exit', () => exited.abort()).once('error', () => exited.abort());
  const signal = AbortSignal.any([detached, exited.signal]);
  try {
    await wait(FIRST_CHECK_MS, undefined, { signal });
    if ((await listStates(run, signal)).some(isRunning)) onWait();
    for (;;) {
      await wait(CHECK_INTERVAL_MS, undefined, { signal });
      await listStates(run, signal);
    }
  } catch (error) {
    if (!exited.signal.aborted) throw error;
    return script.exitCode;
  }
}

/**
 * Waits briefly for a container to appear, and returns whether one did. The container engine finishes creating a
 * container even if `docker run` has been killed. Only a run with `--name` waits, because a leftover container would
 * block that name.
 */
async function appearsLate(run: ContainerRun, clientMs: number | undefined, signal: AbortSignal): Promise<boolean> {
  const hasName = run.argv.some((word) => /^--name(?:=|$)/.test(word));
  if (!hasName || clientMs === undefined || clientMs > STARTING_MS) return false;
  const deadline = performance.now() + CREATION_MS;
  while (performance.now() < deadline) {
    await wait(POLL_MS, undefined, { signal });
    if ((await listStates(run, signal)).some(Boolean)) return true;
  }
  return false;
}

/** @throws if the stop has failed. `stop` also fails for a container that `--rm` has just removed, which is fine. */
async function confirmStop(run: ContainerRun, hasSucceeded: boolean, signal: AbortSignal): Promise<void> {
  let states = await listStates(run, signal);
  if (!hasSucceeded && states.some(isRunning)) throw new Error(`${basename(run.program)} stop has failed`);
  // Wait until `--rm` has removed the container, because until then no new container can have the same `--name`.
  const deadline = performance.now() + ENGINE_TIMEOUT_MS;
  while (states.includes('removing') && performance.now() < deadline) {
    await wait(POLL_MS, undefined, { signal });
    states = await listStates(run, signal);
  }
}

/** Podman 4.3 prints "Up 5 seconds ago" where later versions and Docker print "running". */
function isRunning(state: string): boolean {
  return /^(?:running|up|paused|restarting|stopping)\b/.test(state);
}

async function listStates(run: ContainerRun, signal: AbortSignal): Promise<string[]> {
  // Detach the script, so that it gets neither the terminal's Ctrl-C nor the low CPU share of our Unix session.
  const script = spawn('/bin/sh', scriptArgs(LIST_SCRIPT, run), { env: run.env, detached: true });
  const timeout = AbortSignal.timeout(ENGINE_TIMEOUT_MS);
  const closed = once(script, 'close', { signal: AbortSignal.any([signal, timeout]) });
  try {
    const [[exitCode], stdout, stderr] = await Promise.all([closed, text(script.stdout), text(script.stderr)]);
    if (exitCode === 0) return stdout.toLowerCase().split('\n');
    throw new Error(stderr.trim().split('\n').at(-1) || `${basename(run.program)} ps has failed`);
  } catch (error) {
    killScript(script);
    throw timeout.aborted ? new Error(`the engine has not answered for ${ENGINE_TIMEOUT_MS / 1_000} s`) : error;
  }
}

function startDetached(script: string, run: ContainerRun): ChildProcess {
  return spawn('/bin/sh', scriptArgs(script, run), { env: run.env, detached: true, stdio: 'ignore' });
}

function scriptArgs(script: string, { cwd = '.', program, label, defaultStopSec }: ContainerRun): string[] {
  return ['-c', script, 'sh', cwd, program, label, String(defaultStopSec ?? '')];
}

function killScript(script: ChildProcess | undefined): void {
  if (script?.pid === undefined || (script.exitCode ?? script.signalCode) !== null) return;
  try {
    process.kill(-script.pid, 'SIGKILL');
  } catch {
    // The script has just exited.
  }
}

function warningOf({ program, label }: ContainerRun, reason: string): string {
  return `its container may still run (${reason}); check with: ${basename(program)} ps --filter label=${label}`;
}
