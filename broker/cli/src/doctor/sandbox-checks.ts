/** Tests the sandbox of each task that has one, and suggests one where other people may choose a task's input. */
import { type CheckResult, skip } from '@reelhost/daemon/host/host-check';
import type { TaskSettings } from '@reelhost/daemon/tasks/task-settings';
import type { UpConfig } from '../config/config.js';
import type { TaskConfig } from '../config/work-tables.js';
import { planExecutors } from '../up/plan/executor-plan.js';

export async function checkTaskSandboxes(config: UpConfig | undefined): Promise<CheckResult[]> {
  if (config === undefined) return [];
  const results: CheckResult[] = [];
  for (const block of config.task) {
    const result = block.sandbox ? await trySandbox(block, config) : suggestSandbox(block, config);
    if (result !== undefined) results.push(result);
  }
  return results;
}

async function trySandbox({ name }: TaskConfig, config: UpConfig): Promise<CheckResult | undefined> {
  const plan = planExecutors(config, config.log_level, process.env).find((part) => part.name === `task ${name}`);
  const { checkSandbox } = await import('@reelhost/executor-command/main');
  return plan && checkSandbox(plan.settings as TaskSettings, plan.env, plan.workingDir);
}

/**
 * Suggests a sandbox for a task that a watch uses. The result is a skip, not a warning, because `doctor --strict` must
 * accept a task without the `sandbox` key.
 */
function suggestSandbox({ name, sandbox, gateway }: TaskConfig, { watch }: UpConfig): CheckResult | undefined {
  const isWatched = watch.some(({ task }) => task === name);
  if (sandbox === false || gateway !== undefined || !isWatched) return undefined;
  const fix =
    'add sandbox = true and replace = false (true lets outputs replace files) to its [[task]], or sandbox = false if you trust those files';
  return { ...skip('task_sandbox', `task ${name} runs as you, unconfined, on the files of a watched folder`), fix };
}
