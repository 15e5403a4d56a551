/**
 * Finds the ffmpeg and ffprobe that will run, and reads their version. It checks the executor's options first, then
 * REELHOST_FFMPEG and REELHOST_FFPROBE, then PATH. Nothing is downloaded or bundled.
 *
 * Releases before 4.4 have decoder bugs that were never fixed. Such a release is refused if it is found on PATH, and
 * accepted with a warning if an option or a variable names it.
 */
import { constants } from 'node:fs';
import { access, realpath, stat } from 'node:fs/promises';
import { basename, delimiter, isAbsolute, join, resolve } from 'node:path';
import { HeadBuffer } from '@reelhost/session-ops/core/output-tail';
import { ExecutorUnusable } from '@reelhost/session-ops/executor-unusable';
import { runChild } from '@reelhost/session-ops/process/child';
import { SLOW_PROBE_TIMEOUT_MS } from '@reelhost/session-ops/sandbox/probe-limit';
import { isOlderThan, type ProgramVersion, parseVersion } from '../core/version.js';
import { installHint } from './advice.js';
import type { ProbeMemory } from './probe-memory.js';
import { isScript, type Launch, shimVariables, type Tool, unwrap } from './wrapper.js';

/** The oldest release that is accepted when it is merely found on PATH. */
export const OLDEST = { major: 4, minor: 4 };
/** The default time limit of a probe. A wrapper that takes longer to print a version counts as unusable. */
export const PROBE_TIMEOUT_MS = 10_000;
const PROBE_ENVIRONMENT = { PATH: '/usr/bin:/bin', LANG: 'C.UTF-8' };
const PROBE_OUTPUT_BYTES = 1 << 20;
/** How much of a probe's log is kept. The start of the log names the cause, and later lines are its effects. */
const PROBE_LOG_BYTES = 400;

/** The ffmpeg and ffprobe that jobs run, as absolute paths. `version` is the one that `ffmpeg -version` prints. */
export interface Programs {
  ffmpeg: string;
  ffprobe: string;
  version: string;
  parsed: ProgramVersion;
  /** Warnings about these programs, for the owner. */
  warnings: string[];
  /** The wrapper of each program that was found as a wrapper script or a shim. */
  wrappers?: Partial<Record<Tool, Wrapper | undefined>>;
}

/** A wrapper script or a shim. `program` is the real program behind it, or the wrapper itself if `obstacle` is set. */
export interface Wrapper extends Launch {
  readonly path: string;
  /** Why the wrapper cannot be bypassed, as a sentence. Jobs then start the wrapper itself. */
  readonly obstacle?: string;
}

/** There is no usable ffmpeg or ffprobe. The message says why, and what to do. */
export class ProgramsMissing extends ExecutorUnusable {
  override readonly name = 'ProgramsMissing';
}

/** Where and how to search for ffmpeg and ffprobe. */
export interface ProgramSearch {
  ffmpeg?: string | undefined;
  ffprobe?: string | undefined;
  variables: Readonly<Record<string, string | undefined>>;
  /** Returns a new marker, by which the processes of one probe are recognised. */
  nextMarker(): string;
  memory?: ProbeMemory;
  /** The sandbox mode. With `off` there is no reason to bypass a wrapper. */
  mode?: 'auto' | 'required' | 'off';
}

/**
 * @throws ProgramsMissing with the install command of the platform, or with what is wrong with the program that was
 * named.
 */
export async function findPrograms(search: ProgramSearch): Promise<Programs> {
  const ffmpeg = await locate('ffmpeg', search.ffmpeg ?? search.variables['REELHOST_FFMPEG'], search);
  const ffprobe = await locate('ffprobe', search.ffprobe ?? search.variables['REELHOST_FFPROBE'], search);
  const [encoder, prober] = await Promise.all([
    identify('ffmpeg', ffmpeg.path, search),
    identify('ffprobe', ffprobe.path, search),
  ]);
  const parsed = parseVersion(encoder.banner);
  const warnings: string[] = [];
  if (isOlderThan(parsed, OLDEST)) {
    const old = `${ffmpeg.path} is ffmpeg ${parsed.text}, older than ${OLDEST.major}.${OLDEST.minor}`;
    if (!ffmpeg.named) throw new ProgramsMissing(`${old}: ${installHint()}`);
    warnings.push(`${old}; it has known decoder bugs and is fit for development only`);
  }
  const wrappers = { ffmpeg: encoder.wrapper, ffprobe: prober.wrapper };
  return { ffmpeg: encoder.program, ffprobe: prober.program, version: parsed.text, parsed, warnings, wrappers };
}

/** How a probe is run. */
export interface ProbeOptions {
  marker: string;
  /** Default: PROBE_TIMEOUT_MS. */
  timeoutMs?: number | undefined;
  environment?: Readonly<Record<string, string>>;
  cwd?: string;
  inputs?: readonly Uint8Array[] | undefined;
}

/** The result of a probe. `stopped` means that the program hung or printed too much. */
export type ProbeAnswer = { kind: 'printed'; output: string } | { kind: 'failed' | 'stopped'; reason: string };

/**
 * Runs a probe with the longer time limit, for results that decide which sandbox is used. Returns its output, or
 * undefined if the program hangs, prints too much or fails.
 */
export async function probeOutput(
  program: string,
  argv: readonly string[],
  more: Omit<ProbeOptions, 'timeoutMs'>,
): Promise<string | undefined> {
  const answer = await probeAnswer(program, argv, { ...more, timeoutMs: SLOW_PROBE_TIMEOUT_MS });
  return answer.kind === 'printed' ? answer.output : undefined;
}

/**
 * Runs a probe, and returns its output or the reason of its failure.
 * @throws the system's error if the program cannot be started
 */
export async function probeAnswer(program: string, argv: readonly string[], more: ProbeOptions): Promise<ProbeAnswer> {
  const head = new HeadBuffer(PROBE_OUTPUT_BYTES);
  const log = new HeadBuffer(PROBE_LOG_BYTES);
  let stop: (reason: 'bound') => void = () => undefined;
  const outcome = await runChild({
    program,
    argv,
    cwd: more.cwd ?? '/',
    env: more.environment ?? PROBE_ENVIRONMENT,
    marker: more.marker,
    ...(more.inputs && { inputs: more.inputs }),
    timeoutMs: more.timeoutMs ?? PROBE_TIMEOUT_MS,
    killAfterMs: 500,
    onStarted: (_pid, stopper) => {
      stop = stopper;
    },
    onStderr: (chunk) => log.feed(chunk),
    onStdout: (chunk) => {
      head.feed(chunk);
      if (head.truncated) stop('bound');
    },
  });
  if (outcome.kind === 'not_started') throw Object.assign(new Error(outcome.message), { code: outcome.code });
  if (outcome.stopped !== null) return { kind: 'stopped', reason: 'it did not finish in time, or printed too much' };
  if (outcome.exitCode === 0) return { kind: 'printed', output: Buffer.from(head.bytes()).toString('utf8') };
  const said = Buffer.from(log.bytes()).toString('utf8').trim().replaceAll('\n', '; ');
  return { kind: 'failed', reason: said || `exit code ${outcome.exitCode}` };
}

async function locate(
  name: 'ffmpeg' | 'ffprobe',
  given: string | undefined,
  search: ProgramSearch,
): Promise<{ path: string; named: boolean }> {
  if (given) {
    const path = given.includes('/') || isAbsolute(given) ? resolve(given) : await onPath(given, search);
    if (path === undefined) throw new ProgramsMissing(`no program "${given}" on PATH`);
    const problem = await whyNotRunnable(path);
    if (problem !== undefined) throw new ProgramsMissing(`${name} is set to ${path}, but ${problem}`);
    return { path, named: true };
  }
  // Try `ffmpeg.NAME` too, because Snap installs ffprobe as `ffmpeg.ffprobe`.
  const found = (await onPath(name, search)) ?? (await onPath(`ffmpeg.${name}`, search));
  if (found === undefined)
    throw new ProgramsMissing(`no ${name} on PATH and REELHOST_${name.toUpperCase()} is not set: ${installHint()}`);
  return { path: found, named: false };
}

async function onPath(name: string, search: ProgramSearch): Promise<string | undefined> {
  for (const folder of (search.variables['PATH'] ?? '').split(delimiter)) {
    if (!isAbsolute(folder)) continue;
    const path = join(folder, name);
    if ((await whyNotRunnable(path)) === undefined) return path;
  }
  return undefined;
}

async function whyNotRunnable(path: string): Promise<string | undefined> {
  try {
    if (!(await stat(path)).isFile()) return 'it is not a file';
    await access(path, constants.X_OK);
    return undefined;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    return code === 'ENOENT'
      ? 'it does not exist'
      : code === 'EACCES'
        ? 'it may not be executed (chmod +x)'
        : `it cannot be used (${code})`;
  }
}

interface Identified {
  readonly program: string;
  readonly banner: string;
  readonly wrapper?: Wrapper;
}

/**
 * Resolves a found path to the program that jobs will start, and reads its version. A shim is started through its
 * symbolic link and not its target, because mise and Snap choose the program by the name that they are called with.
 */
async function identify(tool: Tool, found: string, search: ProgramSearch): Promise<Identified> {
  const real = await realpath(found);
  const isShim = basename(real) !== basename(found) && (isScript(real) || !basename(real).includes(tool));
  if (!isShim && !isScript(real))
    return { program: real, banner: await versionBanner(tool, { program: real, argv: [], variables: {} }, search) };

  const path = isShim ? found : real;
  const own = shimVariables(search.variables);
  const through = async (launch: Launch, obstacle?: string): Promise<Identified> => {
    // Allow more time when probing the real program behind a wrapper. After a timeout, jobs would start the wrapper
    // instead, and so run without the sandbox.
    const timeoutMs = obstacle === undefined ? SLOW_PROBE_TIMEOUT_MS : PROBE_TIMEOUT_MS;
    const banner = await versionBanner(tool, launch, search, timeoutMs);
    return { program: launch.program, banner, wrapper: { ...launch, path, ...(obstacle && { obstacle }) } };
  };
  const inner = search.mode === 'off' ? 'is not bypassed' : await unwrap(tool, path, own, search.nextMarker());
  const direct = typeof inner === 'string' ? undefined : await through(inner).catch(() => undefined);
  if (direct !== undefined) return direct;

  const kind = isScript(real) ? 'a script' : `a link to ${real}`;
  const why = typeof inner === 'string' ? inner : `starts ${inner.program} in a way that cannot be repeated`;
  const obstacle = `${path} is ${kind} that ${why}`;
  // Give the wrapper the user's home and PATH only if it fails without them.
  return await through({ program: path, argv: [], variables: {} }, obstacle)
    .catch(() => through({ program: path, argv: [], variables: own }, obstacle))
    .catch((error: Error) => {
      const fix = `it is ${kind}, so set REELHOST_${tool.toUpperCase()} to the real program`;
      throw new ProgramsMissing(`${error.message}; ${fix}`, { cause: error });
    });
}

async function versionBanner(
  tool: Tool,
  { program, argv, variables }: Launch,
  search: ProgramSearch,
  timeoutMs: number = SLOW_PROBE_TIMEOUT_MS,
): Promise<string> {
  let reason = '';
  const ask = async (): Promise<string | undefined> => {
    const more = { marker: search.nextMarker(), environment: { ...PROBE_ENVIRONMENT, ...variables }, timeoutMs };
    const answer = await probeAnswer(program, [...argv, '-hide_banner', '-version'], more).catch((cause: Error) => {
      throw new ProgramsMissing(`${program} cannot be started: ${cause.message}`, { cause });
    });
    if (answer.kind === 'printed') return answer.output;
    reason = answer.reason;
    return undefined;
  };
  // Skip the cache for a shim, because the program that it starts can change while the shim stays the same.
  const memory = (await realpath(program)) === program ? search.memory : undefined;
  const output = await (memory?.recall('version', [program], ask) ?? ask());
  if (output === undefined) throw new ProgramsMissing(`${program} -version failed: ${reason}`);
  if (!output.startsWith(`${tool} version `))
    throw new ProgramsMissing(`${program} does not identify itself as ${tool}`);
  return output;
}
