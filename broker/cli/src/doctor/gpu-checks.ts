/** Lists the host's NVIDIA cards, or says why it has none. A GPU is optional, so nothing here fails. */
import { gibOf, type Listing, NO_NVIDIA_SMI } from '@reelhost/daemon/gpus/listing';
import { gpuQueryOf, NvidiaSmi } from '@reelhost/daemon/gpus/nvidia-smi';
import { type CheckResult, pass, skip, warn } from '@reelhost/daemon/host/host-check';
import { type GpusView, namesGpus } from '@reelhost/protocol/internal';
import { freshGpus } from '../client/connect/gpus.js';
import { ANSWER_WITHIN_MS, askBroker } from '../client/health/broker-status.js';
import type { UpConfig } from '../config/config.js';
import { runningHost } from '../config/paths.js';
import { GPU_FAULT_FIX } from '../status/gpus.js';
import type { HostStatus } from '../status/host-status.js';

const CODE = 'cards';
/** This outlasts the broker's own limit on a query. */
const QUERY_WITHIN_MS = 45_000;

export async function checkCards(config: UpConfig | undefined, host: HostStatus): Promise<CheckResult> {
  const listing = await listingOf(host);
  const isDeclared = config !== undefined && namesGpus(config.resources);
  const isNeeded =
    config !== undefined &&
    !isDeclared &&
    [...config.task, ...config.executor, ...config.watch].some(({ uses }) => namesGpus(uses));
  if (listing.kind === 'failed') return warn(CODE, listing.cause, GPU_FAULT_FIX);
  if (listing.cards.length === 0) {
    const message = `no NVIDIA card, because ${listing.whyNone}`;
    return isNeeded
      ? warn(CODE, message, 'the jobs that use a GPU wait; to count one without a card, add gpu = 1 to [resources]')
      : skip(CODE, message);
  }
  const cards = listing.cards.map(
    ({ index, name, totalMib }) => `${index}: ${name}, ${totalMib === null ? 'no size' : `${gibOf(totalMib)} GiB`}`,
  );
  if (isDeclared) return pass(CODE, `${cards.join('; ')}; the host counts only what [resources] declares`);
  if (!host.broker.answers || host.gpus !== null) return pass(CODE, cards.join('; '));
  const fix = 'restart the host with nvidia-smi on its PATH';
  return warn(CODE, `${cards.join('; ')}; the running host has not looked for them`, fix);
}

/** A running host is asked, because its environment decides, and because only one query may run at a time. */
async function listingOf(host: HostStatus): Promise<Listing> {
  const view =
    host.gpus &&
    (await askBroker(runningHost(host).socket, ANSWER_WITHIN_MS, (client) => freshGpus(client, QUERY_WITHIN_MS)).catch(
      () => undefined,
    ));
  if (view) return ofView(view);
  const query = gpuQueryOf();
  if (query === undefined) return { kind: 'answered', cards: [], whyNone: NO_NVIDIA_SMI };
  return new NvidiaSmi().list(query);
}

function ofView({ fault, why_none: whyNone = 'nvidia-smi has not answered', cards }: GpusView): Listing {
  if (fault !== undefined) return { kind: 'failed', cause: fault };
  const listed = cards.map(({ index, name, total_mib, used_mib }) => ({
    index,
    name,
    totalMib: total_mib,
    usedMib: used_mib,
    programs: [],
  }));
  return { kind: 'answered', cards: listed, whyNone };
}
