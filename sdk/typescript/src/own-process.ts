/**
 * What tells this process, and the programs that it starts, from all others. A name and a pid do not: every container
 * may have a `worker-1` with pid 1. See docs/reference/local-protocol.md, Identity.
 */
import { readFileSync, readlinkSync } from 'node:fs';

let instanceId: string | undefined;
let programs = 0;

function ownInstanceId(): string {
  instanceId ??= crypto.randomUUID().replaceAll('-', '');
  return instanceId;
}

/** The fields of `hello` that identify this process. A `suffix` tells its executors of one name apart. */
export function processFields(suffix = ''): { pid: number; pid_namespace: string | undefined; instance_id: string } {
  return { pid: process.pid, pid_namespace: pidNamespace(), instance_id: ownInstanceId() + suffix };
}

function pidNamespace(): string | undefined {
  try {
    return `${readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()}/${readlinkSync('/proc/self/ns/pid')}`;
  } catch {
    return undefined;
  }
}

/** The environment of a guard. After the death of this process, the broker keeps its resources until the guard ends. */
export function guardEnvironment(): { REELHOST_OWNER: string } {
  return { REELHOST_OWNER: `${ownInstanceId()}:` };
}

/** A value of `REELHOST_OWNER` for one program. Its descendants inherit it, also when they leave its group. */
export function nextProgramMarker(keepDaemons: boolean): string {
  programs += 1;
  // The broker would keep the resources of a dead executor for as long as a daemon's marker begins with its id.
  return `${keepDaemons ? 'daemon:' : ''}${ownInstanceId()}:${programs}:`;
}
