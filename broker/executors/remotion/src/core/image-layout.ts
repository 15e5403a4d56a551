/** Describes where a runtime image keeps its project and its packages, and decides which images a host may use. */
import type { Dialect } from './dialect.js';

/** The folders of one kind of image. */
export interface ImageLayout {
  /** The folder that each new workspace is copied from. */
  readonly template: string;
  /** The folder of the packages. A workspace has a link to each package instead of a copy. */
  readonly packages: string;
}

/** The layout of the image that `reelhost runtime build` makes. */
export const OWN_LAYOUT: ImageLayout = { template: '/opt/reelhost/workspace', packages: '/opt/reelhost/node_modules' };
/** ReelBolt's image (upstream commit 655af9d2). */
export const REELBOLT_LAYOUT: ImageLayout = {
  template: '/opt/remotion-template',
  packages: '/opt/remotion-template/node_modules',
};
/** Where ReelBolt's commands and scripts expect the workspace. */
export const REELBOLT_WORKSPACE = '/workspace';
/** The only script that the op `exec` may run with `node`. Only ReelBolt's image has it. */
export const LAYOUT_CHECK = `${REELBOLT_LAYOUT.template}/reelbolt/check-layout.mjs`;
export const REELBOLT_IMAGE = 'ghcr.io/reelbolt/reelbolt-sandbox-runtime';

/** The paths that the probe looks for in an image, to detect its layout and whether it has `LAYOUT_CHECK`. */
export const MARKER_PATHS: readonly string[] = [OWN_LAYOUT.template, REELBOLT_LAYOUT.packages, LAYOUT_CHECK];

/** The marker paths that an image has. */
export type MarkerPaths = ReadonlySet<string>;

/**
 * Chooses the image folders that a session uses. An image that is built on ReelBolt's image has both layouts, and then
 * the client's dialect decides.
 */
export function layoutFor(found: MarkerPaths, dialect: Dialect): ImageLayout {
  const prefersOwn = dialect !== 'reelbolt' && found.has(OWN_LAYOUT.template);
  return found.has(REELBOLT_LAYOUT.packages) && !prefersOwn ? REELBOLT_LAYOUT : OWN_LAYOUT;
}

/** Whether the host is paired with a ReelBolt platform, and if so, whether its owner allows our own image. */
export type Pairing = 'no' | 'needs_their_image' | 'allows_own_image';

export const USE_THEIR_IMAGE = `pull ${REELBOLT_IMAGE} and name it with --image in args of the executor`;
const LACKS = "lacks packages and fonts that ReelBolt's agents use";

/** Validates an image. With a `problem` nothing is offered, and with a `caveat` the image is offered with a warning. */
export function validateImage(
  name: string,
  found: MarkerPaths,
  pairing: Pairing,
): { problem?: string; caveat?: string } {
  if (found.has(REELBOLT_LAYOUT.packages)) return {};
  if (!found.has(OWN_LAYOUT.template))
    return { problem: `the runtime image lacks both ${OWN_LAYOUT.template} and ${REELBOLT_LAYOUT.packages}` };
  if (pairing === 'no') return {};
  if (pairing === 'allows_own_image') return { caveat: `the image ${name} ${LACKS}` };
  return {
    problem: `this host is paired with ReelBolt, and the image ${name} ${LACKS}; ${USE_THEIR_IMAGE}, or accept that with --allow-own-image yes`,
  };
}

/** Returns the message for a missing runtime image, with the fix. */
export function missingImage(name: string, pairing: Pairing): string {
  const isPulled = name.includes('/') || name.includes('@');
  const otherwise = isPulled ? 'pull it' : 'make it with "reelhost runtime build"';
  const fix =
    pairing === 'needs_their_image' && !isPulled ? `this host is paired with ReelBolt: ${USE_THEIR_IMAGE}` : otherwise;
  return `the runtime image ${name} is missing; ${fix}`;
}
