/**
 * Combines the executor's protocol and format whitelists with those of the argv. An input gets only the names that are
 * on both, so an argv can narrow the executor's lists and never widen them.
 */
import type { GivenOption } from './command-line.js';
import { canonicalDemuxer, type InputKind, isRefusedDemuxer } from './format-policy.js';
import { isWhitelist } from './option-policy.js';
import { type Denial, denial, type Problem } from './verdict.js';

/** The values of -protocol_whitelist and -format_whitelist for one input. */
export type Whitelists = { protocolWhitelist: string; formatWhitelist: string };

/** Protocols an input may use (remote specification, "Media session ops and argv validation"). */
export const PROTOCOL_WHITELIST = 'file,pipe';

/**
 * The protocols that an argv's whitelist may name. `concat` is accepted and then dropped, because engine clients list
 * it for the concat demuxer, which does not use the protocol of that name.
 */
const NAMEABLE_PROTOCOLS: ReadonlySet<string> = new Set(['file', 'pipe', 'concat']);

/**
 * The whitelist for an input when the executor's list and the argv's have no name in common. It matches no protocol or
 * format, so ffmpeg fails as it would with the argv's own list.
 */
const NOTHING = 'none';

/**
 * For a gateway's job, returns a denial if an input's whitelist names a protocol that is not in NAMEABLE_PROTOCOLS, or
 * a refused demuxer, such as one that opens other files. A concat or lavfi input may name its own demuxer.
 */
export function wideningDenial(options: readonly GivenOption[], kind: InputKind): Denial | undefined {
  for (const { name, value = '', index } of options) {
    if (!isWhitelist(name)) continue;
    const isRefused = (one: string): boolean =>
      name === 'protocol_whitelist' ? !NAMEABLE_PROTOCOLS.has(one) : one !== kind && isRefusedDemuxer(one);
    const refused = value.split(',').find(isRefused);
    if (refused !== undefined) return denial(widens(name, refused), index + 1, value);
  }
  return undefined;
}

function widens(option: string, entry: string): Problem {
  return {
    rule: 'option.whitelist',
    message: `-${option} may only narrow the executor's list, which lacks "${entry.slice(0, 40)}"; remove that name`,
  };
}

/**
 * Returns the executor's whitelists, reduced to the names that the argv's whitelists also have. As in ffmpeg, the last
 * option of each name counts.
 */
export function narrowed(own: Whitelists, options: readonly GivenOption[]): Whitelists {
  const given = (name: string): string | undefined => options.findLast((option) => option.name === name)?.value;
  // Treat `fd` as `pipe`, because since 6.0 ffmpeg reads "-" with `fd`, whereas a local job reads it with `pipe`.
  const protocols = given('protocol_whitelist')?.replace(/\bfd\b/, 'pipe');
  return {
    protocolWhitelist: intersection(own.protocolWhitelist, protocols, (name) => name),
    formatWhitelist: intersection(own.formatWhitelist, given('format_whitelist'), canonicalDemuxer),
  };
}

/** Returns the names on both lists, in the order and spelling of `given`, because ffmpeg quotes the list in its log. */
function intersection(own: string, given: string | undefined, canonical: (name: string) => string): string {
  if (given === undefined) return own;
  const allowed = new Set(own.split(','));
  return [...new Set(given.split(','))].filter((name) => allowed.has(canonical(name))).join(',') || NOTHING;
}
