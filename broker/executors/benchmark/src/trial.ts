/**
 * Tests the container engine by running a trial container with a job's settings, before the executor offers its tasks.
 * The features that an engine reports are not enough: rootless Podman reports the same ones without the cpuset
 * controller, but then refuses every container that is pinned to CPUs.
 *
 * If the engine has no init or cannot use our seccomp profile, benchmarks run without it, with a warning. The missing
 * profile is an error only if the owner has allowed extra system calls.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { containerName, runAndKeep } from '@reelhost/containers/container-run';
import { DELEGATION_FIX } from '@reelhost/containers/enforcement';
import { refused } from '@reelhost/containers/engine';
import type { ContainerPlan } from '@reelhost/containers/hardening';
import { namesCgroup } from '@reelhost/containers/internal';
import type { Removals } from '@reelhost/containers/removals';
import { containerPlan, type Extras } from './container-plan.js';
import type { ContainerHost } from './find-host.js';
import { CACHE_LABEL } from './image/cache.js';
import { loadImage, removeImage } from './image/load.js';
import { TRIAL_PROGRAM, trialImage } from './image/trial-image.js';
import type { Options } from './options.js';
import { benchmarkProfile, optedInCalls } from './seccomp.js';

const TRIAL_SEC = 60;
const REMOVAL_MS = 8_000;
const SPEC = { cpu: 1, memoryBytes: 64 * 1024 ** 2, diskBytes: 1024 ** 2, env: {}, network: false };
/** These patterns show which setting an engine has refused, because engines give no error codes. */
const NO_INIT = /docker-init|podman-init|catatonit|init binary/;
const NO_PROFILE = /seccomp/i;
const UUID = /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}/g;

export interface Finding {
  readonly message: string;
  readonly fix: string | null;
}

type Warning = Finding & { readonly fix: string };

export interface Passed {
  readonly extras: Extras;
  readonly warnings: readonly Warning[];
}

type TrialHost = ContainerHost & { readonly removals: Removals };

/**
 * Runs the trial containers, and then removes them and their image.
 * @returns the container settings that work, or the reason why none do
 */
export async function runTrial(host: TrialHost, options: Options, given: AbortSignal): Promise<Passed | Finding> {
  const signal = AbortSignal.any([given, AbortSignal.timeout(TRIAL_SEC * 1_000)]);
  const id = randomUUID();
  const name = `localhost/${options['image-cache']}:trial-${id}`;
  // Give the image the cache's label, so that it is eventually evicted if a crash leaves it behind.
  const labels = { [CACHE_LABEL]: options['image-cache'], 'reelhost.source': `trial@${id}` };
  const content = await trialImage(host.architecture, id);
  if (content === undefined) return { extras: { init: false }, warnings: [] };
  try {
    await loadImage(host.engine, { ...content, name, labels, onBytes: () => undefined }, signal);
    const job = { ...SPEC, image: name, argv: [TRIAL_PROGRAM], lifeSec: TRIAL_SEC, jobId: 'trial' };
    const attempt = (extras: Extras): Promise<string | undefined> =>
      problemOf(host, containerPlan(job, { ...host, extras }, options), signal);
    return await findExtras(host, optedInCalls(options), attempt, signal);
  } catch (error) {
    given.throwIfAborted();
    return failure(host, (error as Error).message);
  } finally {
    await removeImage(host.engine, name);
  }
}

async function findExtras(
  host: TrialHost,
  calls: readonly string[],
  attempt: (extras: Extras) => Promise<string | undefined>,
  signal: AbortSignal,
): Promise<Passed | Finding> {
  let profileProblem: string | undefined;
  let profile = await benchmarkProfile(host, calls, signal).catch((error: Error) => {
    profileProblem = error.message;
    return undefined;
  });
  const warnings: Warning[] = [];
  for (let init = true; ; ) {
    const extras = { init, ...(profile && { seccomp: { profile, asFile: host.container === 'podman' } }) };
    const problem = await attempt(extras);
    if (problem === undefined && profile !== undefined) return { extras, warnings };
    if (problem === undefined) {
      const cause = `the engine's seccomp profile cannot be extended (${profileProblem})`;
      const fix = 'use Docker, or an engine whose seccomp profile is a file on this host';
      if (calls.length > 0) return { message: `${calls.join(', ')} cannot be allowed: ${cause}`, fix };
      return { extras, warnings: [...warnings, { message: `benchmarks cannot switch off ASLR: ${cause}`, fix }] };
    }
    if (init && NO_INIT.test(problem)) {
      init = false;
      const fix = `install ${host.container === 'podman' ? 'catatonit' : 'docker-init'}, and restart the runner`;
      warnings.push({
        message: 'the engine has no init, so a benchmark is process 1 and nothing reaps its orphans',
        fix,
      });
    } else if (profile !== undefined && NO_PROFILE.test(problem)) [profile, profileProblem] = [undefined, problem];
    else return failure(host, problem);
  }
}

/** Runs a trial container, and returns why it failed, or undefined if it exited with 0. */
async function problemOf(host: TrialHost, plan: ContainerPlan, signal: AbortSignal): Promise<string | undefined> {
  const { engine, removals } = host;
  const name = containerName();
  let output = '';
  const keep = (chunk: Buffer): void => {
    output = (output + chunk.toString()).slice(0, 500);
  };
  try {
    const command = { argv: plan.argv, timeoutSec: TRIAL_SEC, signal, onStdout: keep, onStderr: keep };
    const { exitCode } = await runAndKeep(host, name, plan, command);
    if (exitCode === 0) return undefined;
    // Prefer the engine's error message to the exit code. If Docker's runtime itself fails with "no such file", the
    // exit code is 127, which wrongly suggests that the program is missing.
    const { State } = await engine.call(() => engine.docker.getContainer(name).inspect(), { signal });
    return State.Error || `exit code ${exitCode}: ${output.trim()}`;
  } catch (error) {
    return (refused(error) as Error).message;
  } finally {
    // Wait for the removal even during a shutdown, because the image cannot be removed before its container.
    await Promise.race([removals.container(name), sleep(REMOVAL_MS, undefined, { ref: false })]);
  }
}

function failure({ containerMode }: ContainerHost, problem: string): Finding {
  // Mask the ids in the message, because they change each time and would make a repeated failure look like a new one.
  const reason = problem
    .replace(UUID, '…')
    .replace(/[0-9a-f]{64}/g, '…')
    .slice(0, 600)
    .trim();
  const cgroupFix =
    containerMode === 'rootless' ? DELEGATION_FIX : 'check --cpus, and the cgroup controllers of the engine';
  const fix = namesCgroup(problem) ? cgroupFix : "see the container engine's log";
  return { message: `a trial container failed: ${reason}`, fix };
}
