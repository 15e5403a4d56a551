/** Implements `reelhost gateway test`, whose sample job shows that a runner takes work, encodes, and moves files. */
import { randomUUID } from 'node:crypto';
import { interruptSignal } from '../client/caller/interrupt-signal.js';
import { INTERRUPTED } from '../client/progress/job-progress.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { formatDuration } from '../terminal/amounts.js';
import { print, printJson } from '../terminal/terminal.js';
import type { GatewayJob } from './job-text.js';
import { askGateway, type GatewayLocation } from './owner-access.js';

const JOB_TYPE = 'video.compile';
/** How long to wait for the job to start. This must be shorter than the timeout of a request to the gateway. */
const START_TIMEOUT_SEC = 10;
const ENCODE_TIMEOUT_SEC = 12;
const TRANSFER_TIMEOUT_SEC = 12;
/**
 * How long to wait for an op's result. The first op may have to wait while the runner starts an executor from standby,
 * which repeats its startup checks.
 */
const OP_ANSWER_WITHIN_MS = 75_000;
const MAX_FILE_BYTES = 1024 ** 2;
/** The gateway ends the job after this time if this command is killed. */
const ABANDON_AFTER_SEC = 60;
const ARGV = ['-f', 'lavfi', '-i', 'testsrc2=size=320x180:rate=25:duration=1', '-c:v', 'mpeg4', 'test.mp4'];

type Runner = {
  readonly kind: string;
  readonly orgId: string | null;
  readonly state: string;
  readonly ffmpegVersion: string | null;
};
type Route = { readonly target: string; readonly orgId: string };
type OpAnswer = {
  readonly error?: { readonly code: string; readonly message: string };
  readonly result?: {
    readonly exitCode: number;
    readonly stderrTail: string;
    readonly durationMs: number;
    readonly sha256?: string;
  };
};
type RunOp = (op: string, args: object, timeoutSec?: number) => Promise<OpAnswer>;

/** @throws CommandError tryAgain if no runner takes the job; unexpected if the encode or a transfer fails */
export async function testJob(options: GatewayLocation & { org?: string; json?: boolean }): Promise<number> {
  const { id } = await askGateway<GatewayJob>(options, 'POST', '/jobs', {
    name: 'reelhost gateway test',
    executionId: `test-${randomUUID()}`,
    purpose: 'test',
    jobType: JOB_TYPE,
    abandonAfterSec: ABANDON_AFTER_SEC,
    ...(await routeOf(options)),
  });
  // Ignore a failure to cancel, because the gateway ends the job by itself after `ABANDON_AFTER_SEC`.
  const cancel = (): Promise<unknown> =>
    askGateway(options, 'DELETE', `/jobs/${id}?by=operator`).catch(() => undefined);
  const encoded = encode(id, options);
  // On Ctrl-C, cancel the job. The gateway then answers the request that `encode` is waiting for.
  const interrupt = interruptSignal({ until: encoded, abortsAtShutdown: true });
  interrupt.addEventListener('abort', cancel);
  try {
    const { runner, durationMs } = await encoded;
    if (options.json === true)
      printJson({
        schema: 'reelhost.gateway-test/1',
        jobId: id,
        /** The name of the host that ran the test. */
        runner,
        durationMs,
      });
    else
      print(
        `Job ${id.slice(0, 8)} succeeded: ${runner} encoded a test pattern in ${formatDuration(durationMs)}, and moved it to the store and back.`,
      );
    return ExitCode.done;
  } catch (error) {
    await cancel();
    if (interrupt.aborted) return INTERRUPTED;
    throw error;
  }
}

/**
 * Chooses the job's target and organisation. Without `--org`, it takes those of a connected runner, preferably one that
 * has ffmpeg and is `online`, so that the job either runs or reports what blocks it.
 */
async function routeOf(options: GatewayLocation & { org?: string }): Promise<Route> {
  if (options.org !== undefined) return { target: 'OrgRunner', orgId: options.org };
  const { list } = (await askGateway<{ machines: { list: Runner[] } }>(options, 'GET', '/fleet?most=1000')).machines;
  const connected = list.filter(({ state }) => state !== 'away');
  const withFfmpeg = connected.filter(({ ffmpegVersion }) => ffmpegVersion !== 'none');
  const runner = withFfmpeg.find(({ state }) => state === 'online') ?? withFfmpeg[0] ?? connected[0];
  return { target: runner?.kind === 'CloudPool' ? 'CloudPool' : 'OrgRunner', orgId: runner?.orgId ?? 'default' };
}

async function encode(id: string, location: GatewayLocation): Promise<{ runner: string | null; durationMs: number }> {
  const job = await askGateway<GatewayJob>(location, 'GET', `/jobs/${id}?wait=${START_TIMEOUT_SEC}s&until=started`);
  if (job.state !== 'Running') {
    const reason = job.error?.message ?? job.waiting?.message ?? `it is ${job.state.toLowerCase()}`;
    throw new CommandError(ExitCode.tryAgain, `the test job did not start within ${START_TIMEOUT_SEC} s: ${reason}`);
  }
  const run: RunOp = (op, args, timeoutSec) =>
    askGateway<OpAnswer>(
      location,
      'POST',
      `/sessions/${String(job['sessionId'])}/ops`,
      { op, args, timeoutSec },
      OP_ANSWER_WITHIN_MS,
    );
  const { error, result } = await run('ffmpeg', { argv: ARGV, timeoutSec: ENCODE_TIMEOUT_SEC });
  if (result?.exitCode !== 0) {
    const reason = error?.message ?? result?.stderrTail.trimEnd().split('\n').at(-1);
    const advice = 'run "reelhost doctor" on that host';
    throw new CommandError(ExitCode.unexpected, `the test encode failed on ${job.runnerName}: ${reason}; ${advice}`);
  }
  await moveFile(job, location, run);
  await run('close', {});
  return { runner: job.runnerName, durationMs: result.durationMs };
}

/** Makes the runner upload its result and download it again, with the same kind of URLs that real jobs get. */
async function moveFile(job: GatewayJob, location: GatewayLocation, run: RunOp): Promise<void> {
  const key = `runner-staging/${job.id}/test.mp4`;
  const maxBytes = MAX_FILE_BYTES;
  const advice = "check the gateway's --public-url or --bucket";
  const transfer = async (method: 'PUT' | 'GET', args: (url: string) => object): Promise<OpAnswer['result']> => {
    const { url } = await askGateway<{ url: string }>(location, 'POST', '/files/url', { method, key, maxBytes });
    const { error, result } = await run(method === 'PUT' ? 'publish' : 'stage', args(url), TRANSFER_TIMEOUT_SEC);
    if (error === undefined) return result;
    const what = `${method === 'PUT' ? 'upload to' : 'download from'} ${new URL(url).origin}`;
    throw new CommandError(ExitCode.unexpected, `${job.runnerName} could not ${what}: ${error.message}; ${advice}`);
  };
  try {
    const sent = await transfer('PUT', (putUrl) => ({ path: 'test.mp4', putUrl, maxBytes, contentType: 'video/mp4' }));
    // Send no digest, because the runner could then take the file from its cache.
    const fetched = await transfer('GET', (url) => ({ url, path: 'copy.mp4', maxBytes }));
    if (fetched?.sha256 !== sent?.sha256)
      throw new CommandError(
        ExitCode.unexpected,
        `${job.runnerName} downloaded another file than it uploaded; ${advice}`,
      );
  } finally {
    await askGateway(location, 'DELETE', `/files?${new URLSearchParams({ key })}`).catch(() => undefined);
  }
}
