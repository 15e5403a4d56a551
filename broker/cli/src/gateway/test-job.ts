/** `reelhost gateway test`: a sample job that shows that a runner takes work and can encode. */
import { randomUUID } from 'node:crypto';
import { INTERRUPTED } from '../client/job-progress.js';
import { interruptSignal } from '../client/job-wait.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { formatDuration } from '../terminal/amounts.js';
import { print, printJson } from '../terminal/terminal.js';
import type { GatewayJob } from './job-text.js';
import { askGateway, type GatewayPlace } from './owner-access.js';

const JOB_TYPE = 'video.compile';
/** Both are below the timeout of a request to the gateway. */
const START_TIMEOUT_SEC = 10;
const ENCODE_TIMEOUT_SEC = 12;
/** Ends the job if this command is killed. */
const ABANDON_AFTER_SEC = 60;
const ARGV = ['-f', 'lavfi', '-i', 'testsrc2=size=320x180:rate=25:duration=1', '-c:v', 'mpeg4', 'test.mp4'];

type Runner = { readonly kind: string; readonly orgId: string | null; readonly state: string };
type Route = { readonly target: string; readonly orgId: string };
type OpAnswer = {
  readonly error?: { readonly code: string; readonly message: string };
  readonly result?: { readonly exitCode: number; readonly stderrTail: string; readonly durationMs: number };
};

/** @throws CommandError tryAgain if no runner takes the job; unexpected if the encode fails */
export async function testJob(options: GatewayPlace & { org?: string; json?: boolean }): Promise<number> {
  const { id } = await askGateway<GatewayJob>(options, 'POST', '/jobs', {
    name: 'reelhost gateway test',
    executionId: `test-${randomUUID()}`,
    purpose: 'test',
    jobType: JOB_TYPE,
    abandonAfterSec: ABANDON_AFTER_SEC,
    ...(await routeOf(options)),
  });
  // If the cancel fails, the gateway abandons the job.
  const cancel = (): Promise<unknown> => askGateway(options, 'DELETE', `/jobs/${id}`).catch(() => undefined);
  const encoded = encode(id, options);
  // The cancel also ends the request that waits.
  const interrupt = interruptSignal(encoded);
  interrupt.addEventListener('abort', cancel);
  try {
    const { runner, durationMs } = await encoded;
    if (options.json === true) printJson({ schema: 'reelhost.gateway-test/1', jobId: id, runner, durationMs });
    else print(`Job ${id.slice(0, 8)} succeeded: ${runner} encoded a test pattern in ${formatDuration(durationMs)}.`);
    return ExitCode.done;
  } catch (error) {
    await cancel();
    if (interrupt.aborted) return INTERRUPTED;
    throw error;
  }
}

/** Without `--org`: an online runner's target, else that of any connected one, so that the job names its obstacle. */
async function routeOf(options: GatewayPlace & { org?: string }): Promise<Route> {
  if (options.org !== undefined) return { target: 'OrgRunner', orgId: options.org };
  const { list } = (await askGateway<{ machines: { list: Runner[] } }>(options, 'GET', '/fleet?most=1000')).machines;
  const runner = list.find(({ state }) => state === 'online') ?? list.find(({ state }) => state !== 'away');
  return { target: runner?.kind === 'CloudPool' ? 'CloudPool' : 'OrgRunner', orgId: runner?.orgId ?? 'default' };
}

async function encode(id: string, place: GatewayPlace): Promise<{ runner: string | null; durationMs: number }> {
  const job = await askGateway<GatewayJob>(place, 'GET', `/jobs/${id}?wait=${START_TIMEOUT_SEC}s&until=started`);
  if (job.state !== 'Running') {
    const reason = job.error?.message ?? job.waiting?.message ?? `it is ${job.state.toLowerCase()}`;
    throw new CommandError(ExitCode.tryAgain, `the test job did not start within ${START_TIMEOUT_SEC} s: ${reason}`);
  }
  const run = (op: string, args: object): Promise<OpAnswer> =>
    askGateway<OpAnswer>(place, 'POST', `/sessions/${String(job['sessionId'])}/ops`, { op, args });
  const { error, result } = await run('ffmpeg', { argv: ARGV, timeoutSec: ENCODE_TIMEOUT_SEC });
  if (result?.exitCode !== 0) {
    const reason = error?.message ?? result?.stderrTail.trimEnd().split('\n').at(-1);
    const advice = 'run "reelhost doctor" on that host';
    throw new CommandError(ExitCode.unexpected, `the test encode failed on ${job.runnerName}: ${reason}; ${advice}`);
  }
  await run('close', {});
  return { runner: job.runnerName, durationMs: result.durationMs };
}
