/** Builds the settings of tasks and offers from their tables. */
import type { LogLevel } from '@reelhost/daemon/log/daemon-log';
import type { FleetTaskSettings } from '@reelhost/daemon/tasks/fleet-task-settings';
import { FleetTaskKeys, TaskKeys } from '@reelhost/daemon/tasks/task-keys';
import type { TaskSettings } from '@reelhost/daemon/tasks/task-settings';
import type { z } from 'zod';
import type { UpConfig } from '../../config/config.js';
import { negativesOf } from '../../config/offer-args.js';
import { sandboxOf } from '../../config/task-sandbox.js';
import type { TaskConfig } from '../../config/work-tables.js';

/** The maximum number of jobs that a task can run at once. */
export const MAX_CONCURRENCY = 64;

export function taskSettingsOf(block: TaskConfig, config: UpConfig, socket: string, logLevel: string): TaskSettings {
  const sandbox = sandboxOf(block, config);
  return {
    ...valuesOf(TaskKeys, block),
    concurrency: concurrencyOf(block, config),
    cpu_priority: block.cpu_priority ?? config.guest.priority,
    sandbox: sandbox && { ...(typeof block.sandbox === 'object' && block.sandbox), ...sandbox },
    negatives: negativesOf(block.offer_args),
    socket,
    state_dir: config.stateDir,
    log_level: logLevel as LogLevel,
  };
}

export function fleetTaskSettingsOf(block: TaskConfig, gateway: string, config: UpConfig): FleetTaskSettings {
  return { ...valuesOf(FleetTaskKeys, block), gateway, concurrency: concurrencyOf(block, config) };
}

/** Returns a table's values for these keys as they arrive through JSON, so that a check sees what the component gets. */
export function valuesOf<Keys extends z.ZodObject>(keys: Keys, table: z.infer<Keys>): z.infer<Keys> {
  return JSON.parse(JSON.stringify(Object.fromEntries(Object.keys(keys.shape).map((key) => [key, table[key]]))));
}

/**
 * The broker's policy has a task's `concurrency`, so that a change needs no restart. An external broker gets no policy,
 * so the task then enforces the limit itself.
 */
function concurrencyOf({ concurrency = 1 }: TaskConfig, { broker }: UpConfig): number {
  return broker.enabled ? MAX_CONCURRENCY : concurrency;
}
