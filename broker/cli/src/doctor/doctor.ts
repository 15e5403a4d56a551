/**
 * Implements `reelhost doctor`, which shows whether this computer is ready and how to repair it. It exits with code 10
 * if a check has failed. It tests a Bencher runner's key, a sender's tokens and the model server's key by sending them
 * to their servers. It changes nothing, but starts short-lived containers for a configured Remotion executor or Bencher
 * runner.
 */

import { type CheckResult, fail, pass, skip, warn } from '@reelhost/daemon/host/host-check';
import { logoutEnd } from '../client/caller/caller-unit.js';
import { serviceStart } from '../client/caller/own-service.js';
import { ANSWER_WITHIN_MS, askBroker } from '../client/health/broker-status.js';
import { faultyFileWarning } from '../client/health/faulty-files.js';
import { versionWarnings } from '../client/health/host-version.js';
import { strandedWork } from '../client/health/stranded-work.js';
import { confirmFfmpegFault, readFfmpegFaults } from '../client/host/ffmpeg-fault.js';
import { OWNER_ONLY } from '../client/state-dir/member-view.js';
import { checkConfig, type UpConfig } from '../config/config.js';
import { checkExecutors, EXECUTOR_NAMES } from '../config/handover.js';
import { readConfigOrDropIns } from '../config/local-config.js';
import { type HostPaths, hostPaths, type PathOptions, runningHost } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { checkService, type ServiceChecks } from '../service/service-check.js';
import { type HostStatus, readHostStatus } from '../status/host-status.js';
import { sourceCacheWarnings } from '../status/source-cache.js';
import { count } from '../terminal/amounts.js';
import { colorsFor, folded, print, printJson } from '../terminal/terminal.js';
import { withStartableDropIns } from '../up/plan/drop-in-check.js';
import { executorBlocks, ownArgs } from '../up/plan/executor-plan.js';
import { checkParts } from '../up/plan/part-check.js';
import { type PartPlan, planParts } from '../up/plan/plan.js';
import { version } from '../version.js';
import { checkBencher } from './bencher-checks.js';
import { checkCards } from './gpu-checks.js';
import { checkBroker, checkDevice, checkLimits, checkPlatform, checkSystemCalls } from './host-checks.js';
import { checkModel } from './model-checks.js';
import { checkGateway, flagsOfPart } from './network-checks.js';
import { checkOffers } from './offer-checks.js';
import { checkTaskSandboxes } from './sandbox-checks.js';
import { checkSenders } from './sender-checks.js';
import { checkSharedSocket } from './shared-socket-check.js';
import { checkWork } from './work-checks.js';
import { checkWsl, readWslFacts } from './wsl-checks.js';
import { checkTimeZones } from './zone-checks.js';

/** Runs all checks and prints them. @param options.strict warnings count as failures */
export async function doctor(
  options: PathOptions & { json?: boolean; strict?: boolean; color: boolean | undefined },
): Promise<number> {
  const paths = hostPaths(options);
  const [configResult, config] = await checkConfiguration(options, paths.config);
  const actual = config === undefined ? paths : { ...paths, socket: config.socket };
  const stranded = await strandedWork(actual);
  await retryFfmpeg(runningHost({ ...options, stateDir: actual.stateDir }));
  const host = await readHostStatus({ ...options, stateDir: actual.stateDir });
  const bencher = await checkBencher(config ?? checkConfig('', paths), host);
  const ffmpeg = executorOf(config, 'ffmpeg');
  // If no ffmpeg executor is configured, check with `--gpu local`, which is what a host started on demand uses.
  const ffmpegArgs = ffmpeg?.args ?? ['--gpu', 'local'];
  const executors = await checkExecutors(ffmpeg?.env ?? process.env, executorOf(config, 'remotion'), ffmpegArgs);
  const wsl = readWslFacts(actual.stateDir);
  const offers = checkOffers(config, host);
  const otherWork = bencher.length > 0 ? 'benchmarks' : offers.length > 0 && 'offered tasks';
  const service = checkService(paths.mode);
  // A user with a configuration would start a broker on that socket, so the check still applies.
  const isMember = config === undefined && host.warnings.some(({ code }) => code === OWNER_ONLY);
  const results = [
    checkPlatform(),
    ...(wsl === undefined ? [] : checkWsl(wsl, config?.guest)),
    checkLimits(),
    ...checkSystemCalls(),
    await checkTimeZones(host.broker.answers ? { ...options, stateDir: actual.stateDir } : undefined),
    configResult,
    ...checkDropIns(config, host),
    ...(await checkBroker(actual)).map((result) =>
      isMember && result.code === 'socket'
        ? skip('socket', `only the host's owner can check ${actual.socket}`)
        : result,
    ),
    ...(stranded === undefined ? [] : [warn('stranded', stranded.message, stranded.fix)]),
    ...checkSharedSocket(actual.socket, config?.broker.args),
    ...sourceCacheWarnings(host.sourceCache).map(({ message, fix }) => warn('cache', message, fix)),
    ...(otherWork && ffmpeg === undefined
      ? executors.map((result) => withOptionalFfmpeg(result, otherWork))
      : executors),
    await checkCards(config, host),
    await checkDevice(config?.bridge),
    pass('executors', `built in: ${EXECUTOR_NAMES.join(', ')}`),
    ...(await checkGateway(config?.bridge?.gateway, config?.bridge?.ca_file, flagsOfPart(config, 'bridge'))),
    ...offers,
    ...(await checkTaskSandboxes(config)),
    ...(await checkSenders(config, paths.config)),
    ...(await checkModel(config, host.bridge)),
    ...bencher,
    ...service.results,
    ...(await checkLogout(host, service)),
    ...checkHost(host),
    ...checkHostSandbox(host, executors),
    ...checkWork(config),
  ];
  const bad = results.filter(({ state }) => state === 'fail' || (options.strict === true && state === 'warn'));
  const start = serviceStart({ ...options, stateDir: actual.stateDir });
  const next = bad.length > 0 ? null : nextStep(config, host, bencher.length > 0, start);
  if (options.json === true) {
    printJson({
      schema: 'reelhost.doctor/1',
      /** The version of this command. */
      reelhost: version,
      node: process.versions.node,
      /** No check has failed, and with `--strict` none has warned. */
      ok: bad.length === 0,
      checks: results,
      /** The suggested next step. Null unless `ok`. */
      next,
    });
  } else {
    printResults(results, options.color);
    print('', bad.length === 0 ? 'ready' : `${count(bad.length, 'problem')} to fix, then check again: reelhost doctor`);
    if (next !== null) print(`next: ${next}`);
  }
  return bad.length === 0 ? ExitCode.done : ExitCode.doctorFailed;
}

/** If the ffmpeg executor reports a fault, makes it test ffmpeg again, because the owner may just have fixed that. */
async function retryFfmpeg({ socket, stateDir }: HostPaths): Promise<void> {
  await askBroker(socket, ANSWER_WITHIN_MS, async (client) => {
    const [fault] = await readFfmpegFaults(client);
    if (fault?.triedAt !== undefined) await confirmFfmpegFault(client, stateDir, Date.now());
  }).catch(() => undefined);
}

/** Prints checks for a person. */
export function printResults(results: readonly CheckResult[], color: boolean | undefined): void {
  const colors = colorsFor(process.stdout, color);
  const word = {
    pass: colors.green('pass'),
    warn: colors.yellow('warn'),
    fail: colors.red('FAIL'),
    skip: colors.dim('skip'),
  };
  const codeWidth = Math.max(11, ...results.map(({ code }) => code.length));
  const indent = codeWidth + 7;
  for (const { code, state, message, fix } of results) {
    const [first = '', ...rest] = folded(message, indent);
    print(`${word[state]}  ${code.padEnd(codeWidth)} ${first}`, ...rest.map((line) => ' '.repeat(indent) + line));
    for (const line of fix === null ? [] : folded(fix, indent)) print(' '.repeat(indent) + colors.dim(line));
  }
}

function withOptionalFfmpeg(result: CheckResult, work: string): CheckResult {
  if (result.code !== 'ffmpeg' || result.state !== 'fail') return result;
  return skip('ffmpeg', `not needed for ${work}; ${result.message}`);
}

/**
 * Reports if a logout would end the running host or, if none runs, a host started from this shell. It reports nothing
 * if the service check has already warned of the logout, because the remedy is the same.
 */
async function checkLogout({ up }: HostStatus, service: ServiceChecks): Promise<CheckResult[]> {
  const end = service.warnsOfLogout ? undefined : await logoutEnd(up?.alive === true ? up.pid : process.pid);
  if (end === undefined) return [];
  const message = up?.alive === true ? end.message : 'a host that you start from here ends when you log out';
  // Report a skip, not a warning that would fail `--strict`, because a desktop's owner may want the host to end at
  // logout.
  return [{ ...skip('logout', message), fix: end.fix }];
}

/** Reports the problems of the running host, such as a revoked device. */
function checkHost({ state, troubles, broker, up }: HostStatus): CheckResult[] {
  if (state === 'not_running') return [skip('host', 'not running')];
  const outdated = versionWarnings(broker.stats?.version, up).map(({ message, fix }) => warn('version', message, fix));
  if (state === 'healthy') return [pass('host', `running and healthy, version ${broker.stats?.version}`), ...outdated];
  return [...troubles.map(({ code, message, fix }) => fail(code, message, fix)), ...outdated];
}

/** Warns if a sandbox works now, but the running host has none. A host chooses its sandbox only when it starts. */
function checkHostSandbox({ warnings }: HostStatus, checks: readonly CheckResult[]): CheckResult[] {
  const isUnconfined = warnings.some(({ code }) => code === 'sandbox_none');
  const worksHere = checks.some(({ code, state }) => code === 'sandbox' && state === 'pass');
  if (!isUnconfined || !worksHere) return [];
  const message = 'the running host found no sandbox when it started, so its ffmpeg still runs unconfined';
  return [warn('restart', message, 'restart its service, or run "reelhost stop --wait" and start it again')];
}

function nextStep(
  config: UpConfig | undefined,
  { state, bencher }: HostStatus,
  isRunner: boolean,
  ofService: string | undefined,
): string | null {
  if (bencher.alive) return null;
  if (ofService !== undefined && state === 'not_running') return `start it: ${ofService}`;
  if (config !== undefined) return state === 'not_running' ? 'start it: reelhost up' : null;
  if (isRunner) return 'start it: reelhost bencher up';
  return 'queue a command: reelhost submit --follow -- echo hello';
}

/** Returns the variables and arguments that `up` gives a built-in executor, or undefined if it is not configured. */
function executorOf(config: UpConfig | undefined, name: string): Pick<PartPlan, 'env' | 'args'> | undefined {
  const block = config && executorBlocks(config).find((each) => each.name === name && each.command === undefined);
  if (config === undefined || block === undefined) return undefined;
  const parts = planParts(
    { ...config, executor: config.executor.filter((each) => each === block) },
    config.log_level,
    process.env,
  );
  const part = parts.find(({ kind }) => kind === 'executor');
  return part && { env: part.env, args: ownArgs(block, config) };
}

/** Reports the faulty drop-ins, and those that the running host has left out although they are sound by now. */
function checkDropIns(config: UpConfig | undefined, { up }: HostStatus): CheckResult[] {
  const faulty = config?.faultyFiles ?? [];
  const leftOut = up?.alive === true ? (up.faultyFiles ?? []) : [];
  const stale = leftOut.filter(({ file }) => !faulty.some((each) => each.file === file));
  return [
    ...faulty.map(faultyFileWarning).map(({ message, fix }) => fail('config', message, fix)),
    ...stale.map(({ reason }) => warn('config', `the running host found ${reason}`, 'to try again: reelhost reload')),
  ];
}

/** Reads and checks the configuration. A missing file is fine, unless `--config` names it. */
async function checkConfiguration(options: PathOptions, file: string): Promise<[CheckResult, UpConfig | undefined]> {
  try {
    const config = await withStartableDropIns(await readConfigOrDropIns(hostPaths(options)));
    const unchecked: string[] = [];
    const faults = await checkParts(planParts(config, config.log_level, process.env), (text) => unchecked.push(text));
    if (faults.length > 0) return [fail('config', `${file}: ${faults.join('; ')}`, null), config];
    if (unchecked.length === 0) return [pass('config', file), config];
    return [warn('config', `${file}: ${unchecked.join('; ')}`, 'run reelhost doctor again'), config];
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    const missing = (error.cause as NodeJS.ErrnoException | undefined)?.code === 'ENOENT';
    if (missing && options.config === undefined) return [skip('config', `there is none at ${file}`), undefined];
    return [fail('config', error.message, 'correct the file; reelhost up --check validates it'), undefined];
  }
}
