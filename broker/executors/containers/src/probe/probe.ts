/**
 * Checks that the engine confines a hostile program, before the executor offers any work. look-around.ts runs in two
 * containers: a control container on the engine's normal network, and a sandboxed one with the settings that commands
 * will get.
 */
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { TaskError } from '@reelhost/sdk';
import { builtFile } from '@reelhost/session-ops/built-file';
import { keepSource } from '@reelhost/session-ops/kept-code';
import { runContainer } from '../container-run.js';
import { namesCgroup } from '../core/cgroup-refusal.js';
import { DELEGATION_FIX } from '../core/enforcement.js';
import { type ProbeFacts, probeProblem } from '../core/probe-verdict.js';
import type { Engine } from '../engine/engine.js';
import { BOX_USER, type ContainerPlan, volumeOptions } from '../hardening.js';
import type { Removals } from '../removals.js';

const PROBE_SEC = 30;
const MAX_ANSWER_BYTES = 256 * 1024;
const SCRIPT = keepSource(() => readFileSync(builtFile('./look-around.js', import.meta.url)));

/** The settings of the containers that commands will use, and what the probe must check. */
export interface ProbePlan extends Omit<ContainerPlan, 'argv' | 'volume' | 'network'> {
  /** Programs and absolute paths that the image must have. The probe itself needs `node`. */
  readonly needs: readonly string[];
  /** Optional absolute paths to check. `onFound` receives each one that the image has. */
  readonly looksFor?: { readonly paths: readonly string[]; onFound(path: string): void };
  /** The limits of a tmpfs volume. Without them the volume is on the engine's disk, and the caller must limit it. */
  readonly workspaceBytes?: number;
  readonly workspaceFiles?: number;
  readonly allowsUserNamespaces: boolean;
}

/** Runs the probe. Returns a sentence that says what failed, or undefined if the engine passes. */
export async function probe(
  box: { readonly engine: Engine; readonly removals: Removals },
  plan: ProbePlan,
  signal: AbortSignal,
): Promise<string | undefined> {
  const { engine, removals } = box;
  const { looksFor, workspaceBytes, workspaceFiles } = plan;
  const optional = looksFor?.paths ?? [];
  const needs = JSON.stringify([...plan.needs, ...optional]);
  const Name = `reelhost-${randomUUID()}`;
  const isOnDisk = workspaceBytes === undefined || workspaceFiles === undefined;
  const DriverOpts = isOnDisk ? {} : volumeOptions(workspaceBytes, workspaceFiles);
  const volume = { Name, Driver: 'local', DriverOpts, Labels: { ...plan.labels } };
  try {
    await engine.call((abortSignal) => engine.docker.createVolume({ ...volume, abortSignal }), { signal });
    return await lookAround(box, { ...plan, network: 'bridge' }, [needs], signal, async (control) => {
      if (control.listener === null)
        return "a container on the engine's default network has no address, so the probe cannot prove isolation";
      const target = [needs, control.listener.host, String(control.listener.port)];
      return lookAround(box, { ...plan, volume: Name }, target, signal, async (inside) => {
        for (const path of optional) if (!inside.missing.includes(path)) looksFor?.onFound(path);
        const missing = inside.missing.filter((name) => !optional.includes(name));
        return probeProblem(control, { ...inside, missing }, { ...plan, user: BOX_USER });
      });
    });
  } catch (error) {
    if (signal.aborted || !(error instanceof TaskError)) throw error;
    // Add advice if the error is about a cgroup. Podman's `GET /info` does not show a missing cgroup controller, so
    // this error is the only sign of one.
    const fix = namesCgroup(error.message) ? `; ${DELEGATION_FIX}` : '';
    return `the probe could not run: ${error.message}${fix}`;
  } finally {
    void removals.volume(Name);
  }
}

/** Starts a probe container and passes its report to `use`. The container is removed when `use` has finished. */
async function lookAround<T>(
  box: { readonly engine: Engine; readonly removals: Removals },
  plan: Omit<ContainerPlan, 'argv'>,
  args: readonly string[],
  signal: AbortSignal,
  use: (facts: ProbeFacts) => Promise<T>,
): Promise<T> {
  const stop = new AbortController();
  let answer = '';
  let complaint = '';
  let onAnswer = (): void => undefined;
  const answered = new Promise<undefined>((resolve) => {
    onAnswer = () => resolve(undefined);
  });
  const ended = runContainer(box, plan, {
    argv: ['node', '--input-type=module', '-e', SCRIPT(), ...args],
    timeoutSec: PROBE_SEC,
    signal: AbortSignal.any([signal, stop.signal]),
    onStdout: (chunk) => {
      if (answer.length < MAX_ANSWER_BYTES) answer += chunk.toString();
      if (answer.includes('\n')) onAnswer();
    },
    onStderr: (chunk) => {
      complaint = (complaint + chunk.toString()).slice(0, 500);
    },
  });
  try {
    const end = await Promise.race([answered, ended]);
    if (end !== undefined)
      throw new TaskError('container_unavailable', `its program ended with ${end.exitCode}: ${complaint}`);
    return await use(parseFacts(answer));
  } finally {
    stop.abort();
    await ended.catch(() => undefined);
  }
}

function parseFacts(answer: string): ProbeFacts {
  try {
    return JSON.parse(answer) as ProbeFacts;
  } catch {
    throw new TaskError('container_unavailable', 'its program did not print JSON');
  }
}
