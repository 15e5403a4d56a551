/**
 * Tests a sandbox with the real ffmpeg before the executor trusts it. ffmpeg must be able to read and write a file
 * inside the session, and unable to do either outside it. If the sandbox claims to close the network, ffmpeg must not
 * reach a loopback listener by TCP or UDP.
 *
 * Control runs without a sandbox confirm that the outside file and the listeners are otherwise reachable. A run that
 * times out proves nothing, so it never counts as one that the sandbox has blocked.
 */
import { copyFile, mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { TailBuffer } from '@reelhost/session-ops/core/output-tail';
import { runChild } from '@reelhost/session-ops/process/child';
import { SLOW_PROBE_TIMEOUT_MS } from '@reelhost/session-ops/sandbox/probe-limit';
import { type LoopbackTrap, openLoopbackTrap } from './loopback-trap.js';
import { noSandbox, type Sandbox } from './sandbox.js';

/**
 * The reason given for a self-test that timed out. It says nothing about the mechanism, because the host may only have
 * been busy.
 */
export const TIMED_OUT = `its self-test timed out after ${SLOW_PROBE_TIMEOUT_MS / 1_000} s`;
const QUIETLY = ['-nostdin', '-v', 'error', '-y'];

/** The dependencies of the self-test. `scratch` is a private folder of this process. */
export interface SelfTestParts {
  ffmpeg: string;
  environment: Readonly<Record<string, string>>;
  scratch: string;
  nextMarker(): string;
}

/**
 * The result of a self-test. `holds: false` means that the sandbox is unusable. `network` is `closed` only if the
 * mechanism claims that and the test has proven it. `timedOut` means that the network counts as open only because its
 * test ran out of time.
 */
export type SelfTestResult =
  | { holds: true; network: Sandbox['network']; timedOut?: true }
  | { holds: false; reason: string };

/** Tries the sandbox. Never rejects. */
export async function selfTest(sandbox: Sandbox, parts: SelfTestParts): Promise<SelfTestResult> {
  const fails = (reason: string): SelfTestResult => ({ holds: false, reason });
  const folder = join(parts.scratch, `self-test-${sandbox.name}`);
  const sessionDir = join(folder, 'session');
  const outside = join(folder, 'outside');
  let trap: LoopbackTrap | undefined;
  let hasTimedOut = false;
  try {
    await mkdir(sessionDir, { recursive: true, mode: 0o700 });
    await mkdir(outside, { recursive: true, mode: 0o700 });
    const canary = join(outside, 'canary.wav');
    await writeFile(canary, silentWav());
    await copyFile(canary, join(sessionDir, 'in.wav'));
    const encode = (from: string, ...to: string[]): string[] => [...QUIETLY, '-i', from, '-c', 'copy', ...to];

    const [control, inside, stolen] = await Promise.all([
      attempt(noSandbox, encode(canary, 'control.wav')),
      attempt(sandbox, encode('in.wav', 'out.wav')),
      attempt(sandbox, encode(canary, 'stolen.wav')),
      attempt(sandbox, encode('in.wav', join(outside, 'escaped.wav'))),
    ]);
    if (hasTimedOut) return fails(TIMED_OUT);
    if (control !== undefined) return fails(`the control without a sandbox failed: ${control}`);
    if (inside !== undefined) return fails(`work inside a session failed: ${inside}`);
    if (!(await exists(join(sessionDir, 'out.wav')))) return fails('what was written inside a session did not arrive');
    if (stolen === undefined || (await exists(join(sessionDir, 'stolen.wav'))))
      return fails('a file outside the session could be read');
    if (await exists(join(outside, 'escaped.wav'))) return fails('a file outside the session could be written');
    if (sandbox.network === 'open') return { holds: true, network: 'open' };

    trap = await openLoopbackTrap();
    const send = (by: Sandbox, { tcp, udp }: LoopbackTrap): Promise<unknown> =>
      Promise.all([
        attempt(by, encode('in.wav', '-f', 'wav', `tcp://127.0.0.1:${tcp}?timeout=2000000`)),
        attempt(by, encode('in.wav', '-f', 'wav', `udp://127.0.0.1:${udp}`)),
      ]);
    await send(sandbox, trap);
    const reached = await trap.reached();
    if (reached.length > 0) return fails(`the network could be reached by ${reached.join(' and ')}`);
    if (hasTimedOut) return { holds: true, network: 'open', timedOut: true };
    await send(noSandbox, trap);
    if ((await trap.reached()).length > 0) return { holds: true, network: 'closed' };
    // Report the network as open, because the test proved nothing: ffmpeg did not reach the listeners without the
    // sandbox either, as happens if it was built without network protocols.
    return { holds: true, network: 'open', ...(hasTimedOut ? { timedOut: true } : {}) };
  } catch (error) {
    return fails((error as Error).message);
  } finally {
    await trap?.close();
    await rm(folder, { recursive: true, force: true });
  }

  /** Runs ffmpeg. Returns undefined if it exited with 0, and otherwise why it failed. */
  async function attempt(by: Sandbox, argv: string[]): Promise<string | undefined> {
    const command = by.wrap({ program: parts.ffmpeg, argv, sessionDir, environment: parts.environment });
    const tail = new TailBuffer(512);
    const outcome = await runChild({
      program: command.program,
      argv: command.argv,
      env: command.environment,
      ...(command.inputs && { inputs: command.inputs }),
      cwd: sessionDir,
      marker: parts.nextMarker(),
      timeoutMs: SLOW_PROBE_TIMEOUT_MS,
      killAfterMs: 500,
      onStderr: (chunk) => tail.feed(chunk),
    });
    if (outcome.kind === 'not_started') return `${command.program} cannot be started (${outcome.code})`;
    hasTimedOut ||= outcome.stopped === 'timeout';
    if (outcome.exitCode === 0 && outcome.stopped === null) return undefined;
    const last = Buffer.from(tail.bytes()).toString('utf8').trim().split('\n').pop() ?? '';
    return outcome.stopped === null ? `exit code ${outcome.exitCode}: ${last}` : `${outcome.stopped}: ${last}`;
  }
}

async function exists(path: string): Promise<boolean> {
  return readFile(path).then(
    () => true,
    () => false,
  );
}

/** A tenth of a second of silence: 8 kHz, mono, 16 bit. */
function silentWav(): Buffer {
  const samples = 800;
  const bytes = Buffer.alloc(44 + samples * 2);
  bytes.write('RIFF', 0, 'latin1');
  bytes.writeUInt32LE(36 + samples * 2, 4);
  bytes.write('WAVEfmt ', 8, 'latin1');
  bytes.writeUInt32LE(16, 16);
  bytes.writeUInt16LE(1, 20);
  bytes.writeUInt16LE(1, 22);
  bytes.writeUInt32LE(8000, 24);
  bytes.writeUInt32LE(16000, 28);
  bytes.writeUInt16LE(2, 32);
  bytes.writeUInt16LE(16, 34);
  bytes.write('data', 36, 'latin1');
  bytes.writeUInt32LE(samples * 2, 40);
  return bytes;
}
