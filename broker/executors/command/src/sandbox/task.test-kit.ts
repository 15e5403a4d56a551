/** Calls the handler of a command task directly, with real programs and a home of the test's own. */
import { mkdirSync, realpathSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Scope } from '@reelhost/fixtures/harness';
import { createGuardian } from '@reelhost/session-ops/process/guardian';
import { markerSequence, ownerMarker } from '@reelhost/session-ops/process/marker';
import { ResourceWatch, resourceBounds } from '@reelhost/session-ops/process/resource-watch';
import { WorkHold } from '@reelhost/session-ops/process/work-hold';
import { onTestFinished } from 'vitest';
import { PipePool } from '../program/output-pipes.js';
import { commandTask } from '../task/command-task.js';
import { readInvocation } from '../task/options.js';

export const SYSTEM_PATH = '/usr/bin:/bin';

/** `sh(script, '{file}')` runs the script with the job's file as `$1`. */
export const sh = (script: string, ...words: string[]) => ['sh', '-c', script, 'sh', ...words];

export async function makeDesk() {
  const scope = new Scope();
  const owner = ownerMarker();
  const guardian = createGuardian(owner);
  onTestFinished(async () => {
    await guardian.stop();
    await scope.close();
  });
  const root = realpathSync(await scope.tempDir('desk'));
  const home = join(root, 'home');
  const path = (name: string) => join(home, name);
  const write = (name: string, text = '', mode = 0o644) => {
    mkdirSync(dirname(path(name)), { recursive: true });
    writeFileSync(path(name), text, { mode });
    return path(name);
  };
  mkdirSync(path('work'), { recursive: true });
  const shared = {
    guardian,
    hold: new WorkHold(),
    pipes: new PipePool(),
    nextMarker: markerSequence(owner),
    isShuttingDown: () => false,
    resources: new ResourceWatch(resourceBounds()),
    socket: join(root, 'no-broker'),
  };

  /** Runs a job. `sandbox` is false, true or its settings. Returns the handler's `result` or `error`, and the `log`. */
  async function run(command: string[], { sandbox = true, args = {}, flags = [], env = {}, job = {} } = {}) {
    const host = { ...shared, env: { PATH: SYSTEM_PATH, HOME: home, ...env } };
    const confined = sandbox ? ['--sandbox', JSON.stringify({ places: { home }, ...sandbox })] : [];
    const words = ['--task', 't', '--outputs', '[]', ...confined, ...flags, '--', ...command];
    const { task } = readInvocation(words, host.env);
    const log: string[] = [];
    const note = (level: string) => (line: string) => log.push(`${level}: ${line}`);
    const context = {
      jobId: '1'.repeat(32),
      task: 't',
      rawArgs: JSON.stringify(args),
      terms: {},
      cwd: path('work'),
      log: { info: note('info'), warn: note('warn'), error: note('error') },
      signal: new AbortController().signal,
      progress() {},
      ...job,
    };
    try {
      return { log, result: await commandTask(task, host).handler(args, context) };
    } catch (error) {
      return { log, error };
    }
  }

  /** The standard output of a run that must succeed. */
  async function print(command: string[], options = {}) {
    const { result, error } = await run(command, options);
    if (error !== undefined) throw error;
    return result.stdout;
  }
  return { root, home, path, write, run, print };
}
