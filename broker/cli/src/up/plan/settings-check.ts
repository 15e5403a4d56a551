/** Checks the settings of a watch or a task in this process, with the functions that the component itself calls. */
import {
  caFileProblem,
  type FleetTaskSettings,
  fleetTaskFaults,
  readToken,
} from '@reelhost/daemon/tasks/fleet-task-settings';
import { firstFault } from '@reelhost/daemon/tasks/settings';
import { programOf, searchProgram, type TaskSettings, taskFaults } from '@reelhost/daemon/tasks/task-settings';
import type { PartPlan } from '../../config/part.js';
import { type WatchSettings, watchFaults } from '../../config/watch-settings.js';

/**
 * Returns why a watch or a task could not start, or null if it could. Returns undefined for any other component.
 * @throws the reason of `signal`
 */
export async function settingsProblem(plan: PartPlan, signal: AbortSignal): Promise<string | null | undefined> {
  const { kind, isShared, settings = {}, env, workingDir } = plan;
  if (kind === 'watch') return firstFault(watchFaults(settings as WatchSettings)) ?? null;
  if ('gateway' in settings) return fleetTaskProblem(settings as FleetTaskSettings);
  if (isShared !== true) return undefined;
  const task = settings as TaskSettings;
  const program = programOf(task, env, workingDir);
  return firstFault(taskFaults(task)) ?? searchProgram(program, env['PATH'], task.working_dir ?? workingDir, signal);
}

function fleetTaskProblem(task: FleetTaskSettings): string | null {
  try {
    const fault = firstFault(fleetTaskFaults(task)) ?? caFileProblem(task);
    if (fault === undefined) readToken(task);
    return fault ?? null;
  } catch (error) {
    return (error as Error).message;
  }
}
