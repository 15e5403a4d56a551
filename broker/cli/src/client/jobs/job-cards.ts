/** Prepares the submission of a job that uses a GPU. */

import { isSetByHost, VISIBLE_DEVICES } from '@reelhost/daemon/gpus/cuda-variables';
import type { BrokerClient } from '@reelhost/sdk';
import { printNotice } from '../../terminal/terminal.js';
import { enclosingJob } from '../caller/enclosing-job.js';
import { freshGpus, knownGpus } from '../connect/gpus.js';

/** A host that has just started gets this long to list its cards, so that it can refuse a job that none can hold. */
const FIRST_ANSWER_MS = 2_000;

/**
 * Waits briefly until the host has found its cards, and warns if this shell shows other cards than the host uses.
 * @param chosen the names of the variables that the job sets itself
 */
export async function checkCards(client: BrokerClient, chosen: readonly string[] = []): Promise<void> {
  let gpus = await knownGpus(client);
  if (gpus?.found !== true) return;
  if (gpus.age_ms === null) gpus = await freshGpus(client, FIRST_ANSWER_MS);
  if (gpus === undefined || chosen.includes(VISIBLE_DEVICES) || isSetByHost(process.env)) return;
  const [own, ofHost] = [process.env[VISIBLE_DEVICES], gpus.visible_devices];
  // A task does not inherit the host's value, so its lack in a script is no choice of the user.
  if (own === ofHost || (own === undefined && enclosingJob() !== undefined)) return;
  const shown = (value: string | undefined): string => (value === undefined ? 'none' : JSON.stringify(value));
  const values = `${VISIBLE_DEVICES}: ${shown(ofHost)} for the host, ${shown(own)} here`;
  const fix = 'to use yours, start the host from this shell';
  printNotice(`warning: the host chooses the job's cards, whatever this shell shows (${values}); ${fix}`);
}
