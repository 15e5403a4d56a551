/**
 * Chooses the sandbox at start: the first mechanism of the platform that is there and passes the self-test. Those that
 * close the network come first. The log names each mechanism that failed, and why.
 */
import { existsSync } from 'node:fs';
import { ExecutorUnusable } from '@reelhost/session-ops/executor-unusable';
import { bubblewrapOptions, sandboxProgram } from '@reelhost/session-ops/sandbox/bubblewrap';
import { sandboxAdvice } from '../probe/advice.js';
import type { ProbeMemory } from '../probe/probe-memory.js';
import { probeOutput } from '../probe/programs.js';
import { bubblewrap } from './bubblewrap.js';
import { LATER_RIGHTS, landlock, type NetworkGuard, writeFilters } from './landlock.js';
import { noSandbox, type ReadableParts, type Sandbox } from './sandbox.js';
import { SANDBOX_EXEC, sandboxExec } from './sandbox-exec.js';
import { type SelfTestParts, type SelfTestResult, selfTest, TIMED_OUT } from './self-test.js';

/** What to do about a self-test that has timed out. */
export const TIMEOUT_ADVICE = 'restart the ffmpeg executor when the host is less busy';

/** A sandbox was required and none passed its self-test. The message names each, and why it failed. */
export class SandboxMissing extends ExecutorUnusable {
  override readonly name = 'SandboxMissing';
}

/** The dependencies of `selectSandbox`. `note` receives each mechanism that failed, or whose self-test timed out. */
export interface SelectionParts extends SelfTestParts {
  readable: ReadableParts;
  /** The maximum number of processes and threads of one program, where the kernel can count them. */
  processes?: number;
  note(mechanism: string, reason: string): void;
  /** The probe cache. Without it, every self-test runs anew. */
  memory?: ProbeMemory;
}

/** @throws SandboxMissing when `required` cannot be met. */
export async function selectSandbox(mode: 'auto' | 'required' | 'off', parts: SelectionParts): Promise<Sandbox> {
  if (mode === 'off') return noSandbox;
  const reasons: string[] = [];
  let hasTimedOut = false;
  for await (const { name, tried } of trials(parts)) {
    if (typeof tried !== 'string') return tried;
    reasons.push(`${name}: ${tried}`);
    hasTimedOut ||= tried === TIMED_OUT;
    parts.note(name, tried);
  }
  if (mode === 'required') {
    throw new SandboxMissing(
      `a sandbox is required, and this host has no usable one (${reasons.join('; ') || 'none known for this system'}): ${hasTimedOut ? TIMEOUT_ADVICE : hint()}`,
    );
  }
  return noSandbox;
}

/**
 * Tests the mechanisms in order of preference, and yields each sandbox or why it is unusable. A test runs only when the
 * caller asks for the next result.
 */
export async function* trials(parts: SelectionParts): AsyncGenerator<{ name: string; tried: Sandbox | string }> {
  let reported = '';
  for (const { name, make } of candidates(parts)) {
    const made = await make();
    if (typeof made === 'string') {
      // Several mechanisms may fail for the same reason, so report it only once.
      if (made !== reported) yield { name, tried: made };
      reported = made;
      continue;
    }
    const result = await proofOf(name, made, parts);
    if (result.holds && result.timedOut) parts.note(name, TIMED_OUT);
    yield { name, tried: result.holds ? { ...made, network: result.network } : result.reason };
  }
}

/**
 * Runs a sandbox's self-test, or returns its cached result. The cache key covers ffmpeg and the program that confines
 * it.
 */
async function proofOf(name: string, sandbox: Sandbox, parts: SelectionParts): Promise<SelfTestResult> {
  const { ffmpeg, processes, memory } = parts;
  let failed: SelfTestResult = { holds: false, reason: 'it was not tried' };
  const test = async (): Promise<SelfTestResult | undefined> => {
    const result = await selfTest(sandbox, parts);
    if (result.holds && !result.timedOut) return result;
    failed = result;
    return undefined;
  };
  const { program } = sandbox.wrap({ program: ffmpeg, argv: [], sessionDir: '/', environment: {} });
  return (await (memory?.recall(`${name}, ${processes} processes`, [ffmpeg, program], test) ?? test())) ?? failed;
}

interface Candidate {
  name: string;
  /** Returns the sandbox, or why it is unavailable. */
  make(): Promise<Sandbox | string>;
}

/** The mechanisms of this platform, best first, none of them tested yet. */
export function candidates(parts: SelectionParts): Candidate[] {
  if (process.platform === 'darwin') {
    return [
      {
        name: 'sandbox-exec',
        make: async () => (existsSync(SANDBOX_EXEC) ? sandboxExec(parts.readable) : `no ${SANDBOX_EXEC}`),
      },
    ];
  }
  if (process.platform !== 'linux') return [];
  return [
    { name: 'bubblewrap', make: () => makeBubblewrap(parts) },
    { name: 'landlock with a call filter', make: () => makeLandlock(parts, 'filter') },
    { name: 'landlock in a network namespace', make: () => makeLandlock(parts, 'namespace') },
    { name: 'landlock', make: () => makeLandlock(parts, 'nothing') },
  ];
}

async function makeBubblewrap(parts: SelectionParts): Promise<Sandbox | string> {
  const program = sandboxProgram('bwrap');
  if (program === undefined) return 'bwrap is not installed';
  return bubblewrap(program, parts.readable, bubblewrapOptions(await helpOf(program, parts), parts.processes));
}

async function makeLandlock(parts: SelectionParts, kind: NetworkGuard['kind']): Promise<Sandbox | string> {
  const setpriv = sandboxProgram('setpriv');
  if (setpriv === undefined) return 'setpriv is not installed';
  const help = await helpOf(setpriv, parts);
  if (!help.includes('--landlock-access')) return 'setpriv is older than util-linux 2.41';
  const rights = await laterRights(setpriv, parts);
  const guardsTruncation = !rights.includes('truncate');
  if (guardsTruncation && kind !== 'filter') return 'without the seccomp filter it needs the Landlock of Linux 6.2';
  const guard = await networkGuard(kind, help, guardsTruncation, parts);
  return typeof guard === 'string' ? guard : landlock(setpriv, parts.readable, guard, rights);
}

/**
 * Returns those of `LATER_RIGHTS` that work here. It tries each, because distributions backport them to older kernels.
 */
async function laterRights(setpriv: string, parts: SelectionParts): Promise<string[]> {
  const answers = await Promise.all(
    LATER_RIGHTS.map((right) => {
      const argv = ['--no-new-privs', '--landlock-access', `fs:${right}`, setpriv, '--version'];
      return probeOutput(setpriv, argv, { marker: parts.nextMarker() }).catch(() => undefined);
    }),
  );
  return LATER_RIGHTS.filter((_, at) => answers[at] !== undefined);
}

async function networkGuard(
  kind: NetworkGuard['kind'],
  help: string,
  guardsTruncation: boolean,
  parts: SelectionParts,
): Promise<NetworkGuard | string> {
  switch (kind) {
    case 'filter': {
      if (!help.includes('--seccomp-filter')) return 'setpriv was built without --seccomp-filter';
      const filterFile = await writeFilters(parts.scratch, guardsTruncation);
      return filterFile === undefined ? `the system calls of ${process.arch} are not known here` : { kind, filterFile };
    }
    case 'namespace': {
      const unshare = sandboxProgram('unshare');
      return unshare === undefined ? 'unshare is not installed' : { kind, unshare };
    }
    case 'nothing':
      return { kind };
  }
}

async function helpOf(program: string, parts: SelectionParts): Promise<string> {
  const ask = () => probeOutput(program, ['--help'], { marker: parts.nextMarker() }).catch(() => undefined);
  return (await (parts.memory?.recall('help', [program], ask) ?? ask())) ?? '';
}

function hint(): string {
  const without = 'to process untrusted media without one, at your own risk, start with --sandbox auto';
  return `${sandboxAdvice()}; ${without}`;
}
