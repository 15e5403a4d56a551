/** The op `exec`: runs a command of the allow-list in a container of its own. */

import { OutputEnds } from '@reelhost/containers/output-ends';
import { TaskError } from '@reelhost/sdk';
import { parseArgs } from '@reelhost/session-ops/ops/op';
import { MAX_TIMEOUT_SEC } from '@reelhost/session-ops/process/program';
import { z } from 'zod';
import { checkExec } from '../core/exec-allow-list.js';
import type { WorkspaceOp } from './services.js';

/**
 * Bytes of each stream that an answer carries, half from the beginning and half from the end. As JSON they may need six
 * times as much, and both streams must fit into one message of 4 MiB.
 */
export const OUTPUT_BYTES = 256 * 1024;

const execArgs = z.object({
  command: z.string(),
  args: z.array(z.string()).nullish(),
  timeoutSec: z.number().positive().max(MAX_TIMEOUT_SEC).nullish(),
});

/**
 * {command, args, timeoutSec} → {exitCode, stdout, stderr, durationMs}, and `truncated: true` when a stream was cut.
 * @throws TaskError exec_not_allowed, invalid_path, timeout, cancelled, disk_full, container_unavailable
 */
export const exec: WorkspaceOp = async (args, run) => {
  const { command, args: rest, timeoutSec } = parseArgs(execArgs, args);
  const verdict = checkExec(command, rest ?? []);
  if ('code' in verdict) throw new TaskError(verdict.code, verdict.message);
  const stdout = new OutputEnds(OUTPUT_BYTES);
  const stderr = new OutputEnds(OUTPUT_BYTES);
  const { exitCode, durationMs, isOutputComplete } = await run.files.run({
    argv: verdict.argv,
    timeoutSec: timeoutSec ?? MAX_TIMEOUT_SEC,
    signal: run.signal,
    onStdout: (chunk) => stdout.feed(chunk),
    onStderr: (chunk) => stderr.feed(chunk),
  });
  const truncated = stdout.truncated || stderr.truncated || !isOutputComplete;
  return { exitCode, stdout: stdout.text(), stderr: stderr.text(), durationMs, ...(truncated ? { truncated } : {}) };
};
