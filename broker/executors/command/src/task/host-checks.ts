/** Checks a sandboxed task for `reelhost doctor`. It builds the task's real sandbox, but does not start its program. */
import { type CheckResult, fail, pass } from '@reelhost/daemon/host/host-check';
import { runScript } from '@reelhost/daemon/platform/fixed-script';
import { firstFault } from '@reelhost/daemon/tasks/settings';
import { type TaskSettings, taskFaults } from '@reelhost/daemon/tasks/task-settings';
import { runChild } from '@reelhost/session-ops/process/child';
import { ownerMarker } from '@reelhost/session-ops/process/marker';
import { NO_FILES } from '../files/job-files.js';
import { JobSandbox } from '../sandbox/job-sandbox.js';
import { findMechanism, SandboxUnavailable } from '../sandbox/mechanism.js';
import { invocationOf } from './invocation.js';

const CODE = 'task_sandbox';
const TIMEOUT_MS = 20_000;

/**
 * Checks that the task's sandbox can be built. `env` and `cwd` are those of the task's executor. Returns
 * undefined if the task has no sandbox, or its settings have a fault.
 */
export async function checkSandbox(
  settings: TaskSettings,
  env: Readonly<Record<string, string>>,
  cwd: string | undefined,
): Promise<CheckResult | undefined> {
  if (firstFault(taskFaults(settings)) !== undefined) return undefined;
  const { name } = settings;
  const { task } = invocationOf(settings, env, cwd);
  if (task.sandbox === undefined || task.limits === undefined) return undefined;
  const launch = { cwd: '/', env, outputs: undefined, files: NO_FILES };
  const confined = { ...task, sandbox: task.sandbox };
  let sandbox: JobSandbox | undefined;
  let signal: AbortSignal | undefined;
  try {
    // Probe bubblewrap before the timeout starts, because the probe has a longer limit, and its result is cached.
    await findMechanism(env, task.limits.tasks);
    signal = AbortSignal.timeout(TIMEOUT_MS);
    const job = { jobId: '', task: name, signal };
    sandbox = await JobSandbox.build({
      task: confined,
      limits: task.limits,
      launch,
      job,
      host: { env },
      run: runScript,
    });
    if (sandbox === undefined) throw new Error('the root folder cannot be entered');
    let stderr = '';
    const onStderr = (chunk: Buffer): void => {
      stderr += chunk.toString();
    };
    const request = sandbox.wrap(['/bin/sh', '-c', ':'], () => undefined);
    await runChild({ ...request, marker: ownerMarker(), signal: job.signal, onStderr });
    sandbox.requireBuilt(stderr);
    return pass(CODE, [`task ${name} runs in bubblewrap`, ...(await sandbox.survey())].join('; '));
  } catch (error) {
    if (error instanceof SandboxUnavailable) return fail(CODE, `task ${name}: ${error.problem}`, error.fix);
    if (!signal?.aborted) throw error;
    return fail(CODE, `task ${name}: its paths did not answer in ${TIMEOUT_MS / 1_000} s`, 'check their mounts');
  } finally {
    await sandbox?.close();
  }
}
