/** Decides which jobs `--find` selects. It searches only the name, because an id or an error would match by chance. */
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { plain } from '../../terminal/terminal.js';
import type { Broker } from '../connect/connection.js';
import type { JobEntry } from './history.js';
import { listedName } from './job-names.js';

/**
 * Returns a test of whether a job's name, as `reelhost jobs` lists it, contains `text`. Without `text`, every job
 * passes.
 */
export function nameSearch(client: Broker, text: string | undefined): (job: JobEntry) => boolean {
  if (text === undefined) return () => true;
  const stateDir = stateDirOf(client.terms);
  const wanted = searchForm(plain(text));
  return (job) => searchForm(listedName(job, stateDir)).includes(wanted);
}

/**
 * Normalizes a text for a case-insensitive search. The result is in upper case, because the lower case of a Greek sigma
 * depends on its position in the word. The lower case of "İ" is an "i" with a second dot, which is dropped. NFC keeps
 * "e" from matching "é".
 */
function searchForm(text: string): string {
  return text.normalize('NFD').toLowerCase().replaceAll('i\u0307', 'i').toUpperCase().normalize('NFC');
}
