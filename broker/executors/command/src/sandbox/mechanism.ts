/** Finds bubblewrap, which is the only sandbox mechanism for tasks. A sandboxed task never runs without it. */
import { execFile } from 'node:child_process';
import { TaskError } from '@reelhost/sdk';
import { sandboxAdvice } from '@reelhost/session-ops/sandbox/advice';
import { type BubblewrapOptions, bubblewrapOptions, sandboxProgram } from '@reelhost/session-ops/sandbox/bubblewrap';
import { SLOW_PROBE_TIMEOUT_MS } from '@reelhost/session-ops/sandbox/probe-limit';

export interface Mechanism {
  readonly bwrap: string;
  readonly options: BubblewrapOptions;
}

/** The sandbox cannot start. That is the host's fault and not the job's, so a fleet moves the job to another host. */
export class SandboxUnavailable extends TaskError {
  constructor(
    readonly problem: string,
    readonly fix: string,
  ) {
    super('sandbox_unavailable', `${problem}; ${fix}`, { retryable: true, details: { notStarted: true } });
  }
}

/**
 * The `--help` text of each bubblewrap binary, by path. Only the text of a usable binary is cached, so that repairing
 * or upgrading bubblewrap needs no restart.
 */
const helps = new Map<string, string>();

/** @throws SandboxUnavailable, or the reason of `signal` */
export async function findMechanism(
  env: NodeJS.ProcessEnv,
  processes: number,
  signal?: AbortSignal,
): Promise<Mechanism> {
  if (process.platform !== 'linux') {
    const fix = 'run the task on Linux, or set sandbox = false if you trust all its inputs';
    throw new SandboxUnavailable("a task's sandbox needs bubblewrap, which this system does not have", fix);
  }
  const bwrap = sandboxProgram('bwrap', env);
  if (bwrap === undefined) throw brokenSandbox('bwrap is not installed');
  const help = helps.get(bwrap) ?? (await helpOf(bwrap, signal));
  // Require `--ro-bind-fd`, because without it a file could be swapped for a link between our check and the mount.
  if (!help.includes('--ro-bind-fd')) {
    const fix = "install your distribution's security updates, or bubblewrap 0.10 or newer";
    throw new SandboxUnavailable(`the task's sandbox cannot start: ${bwrap} lacks --ro-bind-fd`, fix);
  }
  helps.set(bwrap, help);
  return { bwrap, options: bubblewrapOptions(help, processes) };
}

export function brokenSandbox(reason: string): SandboxUnavailable {
  return new SandboxUnavailable(`the task's sandbox cannot start: ${reason}`, sandboxAdvice('linux', '', false));
}

function timedOut(bwrap: string): SandboxUnavailable {
  const problem = `the task's sandbox cannot start: ${bwrap} --help timed out after ${SLOW_PROBE_TIMEOUT_MS / 1_000} s`;
  return new SandboxUnavailable(problem, 'try again when the host is less busy');
}

function helpOf(bwrap: string, signal: AbortSignal | undefined): Promise<string> {
  const options = { cwd: '/', env: {}, timeout: SLOW_PROBE_TIMEOUT_MS, signal };
  return new Promise((resolve, reject) => {
    execFile(bwrap, ['--help'], options, (error, stdout, stderr) => {
      if (error === null) resolve(stdout);
      else if (signal?.aborted) reject(signal.reason);
      else if (error.killed) reject(timedOut(bwrap));
      else reject(brokenSandbox(stderr.trim() || `${bwrap} --help has failed (${error.code ?? error.signal})`));
    });
  });
}
