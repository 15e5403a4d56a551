/** Checks the settings of a watch or a task in this process, with the functions that the component itself calls. */
import { runScript } from '@reelhost/daemon/platform/fixed-script';
import {
  caFileProblem,
  type FleetTaskSettings,
  fleetTaskFaults,
  readToken,
} from '@reelhost/daemon/tasks/fleet-task-settings';
import { firstFault } from '@reelhost/daemon/tasks/settings';
import { programOf, searchProgram, type TaskSettings, taskFaults } from '@reelhost/daemon/tasks/task-settings';
import type { PartPlan } from '../../config/part.js';
import { asKey, type WatchSettings, watchFaults } from '../../config/watch-settings.js';
import { distributionOf } from '../../run/distribution.js';

const READ_FILES =
  'for f in "$token_file" "$ca_file"; do [ ! -p "$f" ] || exit 1; head -c 1 <"$f"; done >/dev/null; true';

/**
 * Returns why a watch or a task could not start, or null if it could. Returns undefined for any other component.
 * @throws the reason of `signal`, or an error that says why a file cannot be used
 */
export async function settingsProblem(plan: PartPlan, signal: AbortSignal): Promise<string | null | undefined> {
  const { kind, isShared, settings = {}, env, workingDir } = plan;
  if (kind === 'watch') {
    const watch = settings as WatchSettings;
    return firstFault(watchFaults(watch)) ?? filesProblem(watch, watchFilesProblem, signal);
  }
  if ('gateway' in settings) {
    const task = settings as FleetTaskSettings;
    return firstFault(fleetTaskFaults(task)) ?? filesProblem(task, taskFilesProblem, signal);
  }
  if (isShared !== true) return undefined;
  const task = settings as TaskSettings;
  const program = programOf(task, env, workingDir);
  return firstFault(taskFaults(task)) ?? searchProgram(program, env['PATH'], task.working_dir ?? workingDir, signal);
}

function watchFilesProblem({ gateway, token_file, ca_file }: WatchSettings): undefined {
  distributionOf({ gateway, tokenFile: token_file, caFile: ca_file }, asKey);
}

function taskFilesProblem(task: FleetTaskSettings): string | undefined {
  const problem = caFileProblem(task);
  if (problem === undefined) readToken(task);
  return problem;
}

/**
 * Checks a component's `token_file` and `ca_file`. A shell reads them first, so that a hung mount blocks the shell
 * instead of this process. A pipe stays unchecked, because it can be read only once.
 */
async function filesProblem<Keys extends WatchSettings | FleetTaskSettings>(
  settings: Keys,
  problemOf: (settings: Keys) => string | undefined,
  signal: AbortSignal,
): Promise<string | null> {
  const { gateway, token_file = '', ca_file = '' } = settings;
  if (gateway === undefined) return null;
  const { exitCode } = await runScript(READ_FILES, [], signal, { token_file, ca_file });
  return exitCode === 0 ? (problemOf(settings) ?? null) : null;
}
