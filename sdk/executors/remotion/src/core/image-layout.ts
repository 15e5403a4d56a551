/** Where a runtime image keeps its project and its packages, and which images a host may use. */
import type { Dialect } from './dialect.js';

/** The folders of one kind of image. */
export interface ImageLayout {
  /** A new workspace begins as a copy of it. */
  readonly template: string;
  /** Never copied: a workspace has one link for each package. */
  readonly packages: string;
}

/** What `reelhost runtime build` makes. */
export const OWN_LAYOUT: ImageLayout = { template: '/opt/reelhost/workspace', packages: '/opt/reelhost/node_modules' };
/** ReelBolt's image (upstream commit 655af9d2). */
export const REELBOLT_LAYOUT: ImageLayout = {
  template: '/opt/remotion-template',
  packages: '/opt/remotion-template/node_modules',
};
/** Where ReelBolt's commands and scripts expect the workspace. */
export const REELBOLT_WORKSPACE = '/workspace';
/** The only script that `node` may run. Only ReelBolt's image has it. */
export const LAYOUT_CHECK = `${REELBOLT_LAYOUT.template}/reelbolt/check-layout.mjs`;
export const REELBOLT_IMAGE = 'ghcr.io/reelbolt/reelbolt-sandbox-runtime';

/** The paths that tell images apart. */
export const LANDMARKS: readonly string[] = [OWN_LAYOUT.template, REELBOLT_LAYOUT.packages, LAYOUT_CHECK];

/** The landmarks that an image has. */
export type Landmarks = ReadonlySet<string>;

/** An image that is built on ReelBolt's has both layouts. Then the session's dialect decides. */
export function layoutFor(found: Landmarks, dialect: Dialect): ImageLayout {
  const prefersOwn = dialect !== 'reelbolt' && found.has(OWN_LAYOUT.template);
  return found.has(REELBOLT_LAYOUT.packages) && !prefersOwn ? REELBOLT_LAYOUT : OWN_LAYOUT;
}

/** `no`: the host is not paired with a ReelBolt platform. Otherwise, whether its owner allows our image. */
export type Pairing = 'no' | 'needs_their_image' | 'allows_own_image';

export const USE_THEIR_IMAGE = `pull ${REELBOLT_IMAGE} and name it with --image in args of the executor`;
const LACKS = "lacks packages and fonts that ReelBolt's agents use";

/** `problem`: nothing is offered. `caveat`: it is, with a drawback. */
export function judgeImage(name: string, found: Landmarks, pairing: Pairing): { problem?: string; caveat?: string } {
  if (found.has(REELBOLT_LAYOUT.packages)) return {};
  if (!found.has(OWN_LAYOUT.template))
    return { problem: `the runtime image lacks both ${OWN_LAYOUT.template} and ${REELBOLT_LAYOUT.packages}` };
  if (pairing === 'no') return {};
  if (pairing === 'allows_own_image') return { caveat: `the image ${name} ${LACKS}` };
  return {
    problem: `this host is paired with ReelBolt, and the image ${name} ${LACKS}; ${USE_THEIR_IMAGE}, or accept that with --allow-own-image yes`,
  };
}

/** Why nothing is offered without the image `name`. */
export function missingImage(name: string, pairing: Pairing): string {
  const isPulled = name.includes('/') || name.includes('@');
  const otherwise = isPulled ? 'pull it' : 'make it with "reelhost runtime build"';
  const fix =
    pairing === 'needs_their_image' && !isPulled ? `this host is paired with ReelBolt: ${USE_THEIR_IMAGE}` : otherwise;
  return `the runtime image ${name} is missing; ${fix}`;
}
