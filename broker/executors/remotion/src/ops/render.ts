/**
 * Implements the op `render`, which renders a composition in a container of its own and publishes the result.
 *
 * A render that makes no progress for a while is stopped with everything it started. If the browser does not start, the
 * render is retried once, because that often helps.
 */

import { OutputEnds } from '@reelhost/containers/output-ends';
import { TaskError } from '@reelhost/sdk';
import { parseArgs } from '@reelhost/session-ops/ops/op';
import { publish } from '@reelhost/session-ops/ops/transfer-ops';
import { MAX_TIMEOUT_SEC } from '@reelhost/session-ops/process/program';
import { z } from 'zod';
import type { CommandEnd } from '../box/box.js';
import { type Allowed, checkRender } from '../core/exec-allow-list.js';
import { withoutProgress } from '../core/render-progress.js';
import { OUTPUT_BYTES, withOutput } from './exec.js';
import { runWatched } from './render-watch.js';
import type { WorkspaceOp, WorkspaceRun } from './services.js';

/** The size limit of a rendered file. See "Presigned URLs", default size caps, in the protocol's specification. */
const MAX_RENDER_BYTES = 2 * 1024 ** 3;
/** How many characters of the output an error message includes. */
const MESSAGE_LENGTH = 3_000;
/** The progress percentage at which rendering ends and publishing begins. */
const RENDERED_PERCENT = 95;
/** Matches Remotion's error messages for a browser that does not start or respond. */
const NO_BROWSER =
  /Failed to launch the browser process|ms while (?:trying to connect to the browser|setting up the headless browser)/;

const renderArgs = z.object({
  compositionId: z.string(),
  args: z.array(z.string()).nullish(),
  putUrl: z.string().min(1).max(16_384),
  outputName: z.string(),
});

/**
 * {compositionId, args, putUrl, outputName} → {bytes, sha256, durationMs}. The file stays in the workspace as
 * `out/<outputName>`.
 * @throws TaskError render_failed, timeout (also if the render stalls), output_too_large, publish_failed,
 * exec_not_allowed, invalid_path, disk_full, cancelled
 */
export const render: WorkspaceOp = async (args, run) => {
  const { compositionId, args: flags, putUrl, outputName } = parseArgs(renderArgs, args);
  const verdict = checkRender(compositionId, outputName, flags ?? []);
  if ('code' in verdict) throw new TaskError(verdict.code, verdict.message);
  // Reject a folder at the output path first, because the removal below would delete everything in it.
  await run.files.target(verdict.output);
  // Remove an old result, so that it cannot be mistaken for the new one.
  await run.files.remove(verdict.output);
  let tried = await attempt(verdict, run);
  if (tried.lacksBrowser) tried = await attempt(verdict, run);
  if (tried.end.exitCode !== 0) {
    const message = `the render ended with exit code ${tried.end.exitCode}: ${tried.output.slice(-MESSAGE_LENGTH)}`;
    throw new TaskError('render_failed', message, { retryable: tried.lacksBrowser });
  }
  if (!(await run.files.look(verdict.output)).exists)
    throw new TaskError('render_failed', `the render exited with 0, but did not write ${verdict.output}`);
  const progress: WorkspaceRun['progress'] = ({ percent = 0, ...report }) =>
    run.progress({ ...report, percent: Math.floor(RENDERED_PERCENT + (percent * (100 - RENDERED_PERCENT)) / 100) });
  const sent = await publish({ path: verdict.output, putUrl, maxBytes: MAX_RENDER_BYTES }, { ...run, progress });
  return { ...sent, durationMs: tried.end.durationMs };
};

interface Attempt {
  readonly end: CommandEnd;
  readonly output: string;
  readonly lacksBrowser: boolean;
}

async function attempt(command: Allowed, run: WorkspaceRun): Promise<Attempt> {
  const output = new OutputEnds(OUTPUT_BYTES);
  const onOutput = (chunk: Buffer): void => output.feed(chunk);
  const limits = { timeoutSec: MAX_TIMEOUT_SEC, signal: run.signal };
  try {
    const end = await runWatched(command, { ...limits, onStdout: onOutput, onStderr: onOutput }, run);
    const text = withoutProgress(output.text()).trim();
    return { end, output: text, lacksBrowser: end.exitCode !== 0 && NO_BROWSER.test(text) };
  } catch (error) {
    // Add no output to a timeout, because a stalled render has printed only its progress.
    throw error instanceof TaskError && error.code === 'timeout' ? error : withOutput(error, { output });
  }
}
