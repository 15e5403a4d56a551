/**
 * Manages claim files, which show that a running process of the owner is submitting a job. The broker does not remove
 * a claimed order whose job is not enqueued yet, and it accepts a claim as proof that the submission comes from
 * the owner. A claim file is empty and has all its data in its name, so it is never half-written. It needs no flush,
 * because a claim is valid only while its process runs.
 */
import { existsSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { makePrivateFolder } from '../fs/private-folder.js';
import { bootId, isEarlierBoot } from '../platform/boot.js';
import { isOtherPidNamespace, pidNamespace } from '../platform/pid-namespace.js';
import { hasProcessEnded, processMark } from '../platform/processes.js';
import { ordersFolder } from './command-order.js';

export interface Claim {
  readonly jobId: string;
  isAlive(): boolean;
  release(): void;
}

/** How long a claim from another PID namespace is valid. It must expire, because its process cannot be looked up. */
const UNSEEN_FOR_MS = 3_600_000;

/** Creates the folder of the claims, and the orders' folder that contains it. @throws the error of the file system */
export function openClaims(stateDir: string): void {
  makePrivateFolder(claimsFolder(stateDir));
}

/**
 * Creates this process's claim file for a job. Call {@link openClaims} first.
 * @throws the error of the file system
 */
export function claimJob(stateDir: string, jobId: string): Claim {
  const facts = [jobId, process.pid, processMark(process.pid) ?? '', bootId() ?? '', pidNamespace()];
  const name = facts.map(encodeURIComponent).join(',');
  writeFileSync(join(claimsFolder(stateDir), name), '', { mode: 0o600 });
  return claimOf(stateDir, name);
}

/** Lists all claims, including those of processes that have ended. */
export function readClaims(stateDir: string): Claim[] {
  const folder = claimsFolder(stateDir);
  return existsSync(folder) ? readdirSync(folder).map((name) => claimOf(stateDir, name)) : [];
}

function claimsFolder(stateDir: string): string {
  return join(ordersFolder(stateDir), 'claims');
}

function claimOf(stateDir: string, name: string): Claim {
  const file = join(claimsFolder(stateDir), name);
  const [jobId = '', pid, mark = '', boot, namespace] = name.split(',');
  return {
    jobId,
    isAlive(): boolean {
      if (isEarlierBoot(boot)) return false;
      if (!isOtherPidNamespace(namespace)) return !hasProcessEnded(Number(pid), decodeURIComponent(mark) || null);
      return Date.now() - (statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0) < UNSEEN_FOR_MS;
    },
    release: () => rmSync(file, { force: true }),
  };
}
