/** Lists the upstreams that the bridge supports. */
import type { UpstreamDefinition } from '../definition.js';
import { bencher } from './bencher/upstream.js';
import { reelbolt } from './reelbolt/upstream.js';

/** The remote protocols. The first is the default. */
export const UPSTREAMS: readonly [UpstreamDefinition, ...UpstreamDefinition[]] = [reelbolt, bencher];
