/**
 * Finds out whether the sandbox makes a GPU encoder fail. GPU drivers are closed-source or change often, so the
 * sandbox's rules may block something that one needs.
 *
 * The diagnosis also runs ffmpeg without the sandbox, but only for the fixed trial in capabilities.ts, never with a
 * job's arguments or media.
 */
import type { SandboxName } from '../sandbox/sandbox.js';
import { type CapabilityQuestion, tryEncoder, unconfined } from './capabilities.js';

/**
 * The result of an encoder's trial. `blocked` means that it works only without the sandbox, and `broken` that it fails
 * there too. `reason` is ffmpeg's error.
 */
export type EncoderState = { kind: 'works' | 'no_device' } | { kind: 'blocked' | 'broken'; reason: string };

/**
 * Tries an encoder in the sandbox and, if it fails, outside. `encoder` must come from ffmpeg's own list. It never
 * rejects.
 */
export async function diagnoseEncoder(question: CapabilityQuestion, encoder: string): Promise<EncoderState> {
  const inside = await tryEncoder(question, encoder);
  if (inside === undefined) return { kind: 'no_device' };
  if (inside.kind === 'printed') return { kind: 'works' };
  const isConfined = question.sandbox.name !== 'none';
  const outside = isConfined ? await tryEncoder(unconfined(question), encoder) : inside;
  if (outside?.kind !== 'printed') return { kind: 'broken', reason: firstError((outside ?? inside).reason) };
  // Try the sandbox again, because the GPU may have been asleep or busy the first time.
  const again = (await tryEncoder(question, encoder)) ?? inside;
  return again.kind === 'printed' ? { kind: 'works' } : { kind: 'blocked', reason: firstError(again.reason) };
}

export function blockedText(encoders: string, sandbox: SandboxName, reason: string): string {
  return `the sandbox (${sandbox}) blocks ${encoders}: a test frame encodes without it, but fails in it with "${reason}"`;
}

/** Returns advice on what the owner can do when the sandbox blocks an encoder. */
export function blockedAdvice(sandbox: SandboxName): string {
  const other = sandbox === 'landlock' ? 'try bubblewrap, ' : '';
  return `${other}use a CPU encoder such as libx264, or run commands and media that you trust with "reelhost run --unchecked"`;
}

/** Returns the first error of a log, which is the driver's own. The later ones are its consequences. */
function firstError(log: string): string {
  return log.replace(/^(?:\[[^\]]{1,80}\] ){1,4}/, '').split('; ')[0] ?? log;
}
