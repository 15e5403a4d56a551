/** Implements `reelhost gateway backup` and `restore`. */
import { resolve } from 'node:path';
import { expandHome } from '../config/paths.js';
import { CommandError, ExitCode } from '../exit-codes.js';
import { print, printJson, printNotice } from '../terminal/terminal.js';
import { type GatewayLocation, gatewayFolder } from './owner-access.js';

type Options = GatewayLocation & { readonly json?: boolean };

function refuse(cause: Error): never {
  throw new CommandError(ExitCode.unexpected, cause.message, { cause });
}

export async function backup(path: string, { stateDir, json }: Options): Promise<number> {
  const file = resolve(expandHome(path));
  const gateway = await import('@reelhost/gateway/main');
  const contents = await gateway.backUp(gatewayFolder(stateDir), file).catch(refuse);
  if (json === true) printJson({ schema: 'reelhost.backup/1', file, ...contents });
  else {
    print(`Wrote ${file} (jobs: ${contents.jobs}, devices: ${contents.devices}).`);
    print('It holds the secrets of the gateway, but not its stored files.');
  }
  return ExitCode.done;
}

export async function restore(path: string, { stateDir, json }: Options): Promise<number> {
  const file = resolve(expandHome(path));
  const gateway = await import('@reelhost/gateway/main');
  const { keepsRevocations, ...restored } = await gateway.restore(gatewayFolder(stateDir), file).catch(refuse);
  const { jobs, devices, unfinishedJobs, replaced } = restored;
  if (json === true) printJson({ schema: 'reelhost.restore/1', file, ...restored });
  else {
    print(`Restored ${file} (jobs: ${jobs}, devices: ${devices}).`);
    if (replaced !== null) print(`The previous database is in ${replaced}.`);
  }
  if (!keepsRevocations)
    printNotice('! A host or sender that was revoked after the backup has access again: revoke it once more.');
  printNotice('! A host or sender that joined after the backup must join again.');
  if (unfinishedJobs > 0) printNotice(`! Jobs that were unfinished at the backup (${unfinishedJobs}) may run again.`);
  return ExitCode.done;
}
