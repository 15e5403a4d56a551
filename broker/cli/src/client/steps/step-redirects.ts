/** Keeps the replay of a step from doubling or undoing what is in the file to which its standard output leads. */
import { constants, fstatSync, readlinkSync } from 'node:fs';
import { stateDirOf } from '@reelhost/daemon/host/state-dir';
import { jobFolder, outputDirOf } from '@reelhost/daemon/output/pieces';
import { REDIRECTS } from '@reelhost/daemon/output/redirects';
import type { BrokerClient, JobHandle } from '@reelhost/sdk';
import { CommandError, ExitCode } from '../../exit-codes.js';
import { filterFileOutput, writeToFile } from '../../terminal/standard-output.js';
import { inspect } from '../connect/connection.js';
import { AppendedOutput, stdoutField } from './appended-output.js';
import { RedirectLog, tryTo } from './redirect-log.js';
import { findRewriter, watchRedirected } from './rewritten-files.js';
import { afreshAdvice } from './step-replays.js';
import { reportUndelivered } from './step-request.js';

/** @throws CommandError if the job is a replay that would undo a later step's work */
type FollowRedirects = (handle: JobHandle, isRecorded: boolean) => Promise<void>;

/** Call this before the step is requested, and the returned function before any of its output is printed. */
export async function prepareRedirects(
  client: BrokerClient,
  parent: string,
  name: string,
): Promise<FollowRedirects | undefined> {
  const stateDir = stateDirOf(client.terms);
  // If the parent is unknown, the request for the step reports that.
  const viewOf = async (id: string) => (await inspect(client, 'job', { id }).catch(() => undefined))?.data;
  const script = await viewOf(parent);
  if (stateDir === undefined || script === undefined) return undefined;
  const root = script.root ?? parent;
  const log = new RedirectLog(jobFolder(outputDirOf(stateDir), root) + REDIRECTS, script.started_at ?? 0);
  const path = tryTo(() => (fstatSync(1).isFile() ? readlinkSync('/proc/self/fd/1') : undefined));
  const outermost = root === parent ? script : await viewOf(root);
  const noteRewrites = watchRedirected(log, path, outermost?.started_at ?? 0);
  return async (handle, isRecorded) => {
    const { jobId } = handle;
    if (!isRecorded) handle.outcome.then(() => noteRewrites(jobId, name)).catch(() => undefined);
    if (path === undefined) return;
    const rewriter = isRecorded ? await findRewriter(client, log, path, jobId) : undefined;
    if (rewriter === undefined) return recordOutput(log, path, jobId);
    await reportUndelivered(client, { name, parent }, jobId);
    const cause = `${path} was rewritten during step "${rewriter}", which does not run again`;
    const advice = `let that step write a new file; ${afreshAdvice(root)}`;
    throw new CommandError(ExitCode.unexpected, `step "${name}" cannot be replayed, because ${cause}; ${advice}`);
  };
}

function recordOutput(log: RedirectLog, path: string, job: string): void {
  const isAppending = (Number.parseInt(stdoutField('flags'), 8) & constants.O_APPEND) !== 0;
  const appended = isAppending ? new AppendedOutput(log, path, job, writeToFile) : undefined;
  let hasBegun = false;
  const begin = (): void => {
    if (!hasBegun) log.add({ kind: 'written', path, job, run: log.run, size: fstatSync(1).size });
    hasBegun = true;
  };
  // The shell has emptied the file, which a step in the background must know even if this one prints much later.
  if (!isAppending && fstatSync(1).size === 0) begin();
  filterFileOutput((bytes) => {
    begin();
    if (appended === undefined) writeToFile(bytes);
    else appended.write(bytes);
  });
}
