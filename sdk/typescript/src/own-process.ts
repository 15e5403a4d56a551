/**
 * Identifies this process and the programs that it starts. A name and a pid are not enough, because every container may
 * have a `worker-1` with pid 1. See "Identity" in docs/reference/local-protocol.md.
 */
import { readFileSync, readlinkSync } from 'node:fs';

let instanceId: string | undefined;
let programs = 0;

function ownInstanceId(): string {
  instanceId ??= crypto.randomUUID().replaceAll('-', '');
  return instanceId;
}

/** The fields of `hello` that identify this process. `suffix` distinguishes its executors that have the same name. */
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
  // A daemon's marker has a prefix, because the broker keeps a dead executor's resources as long as the marker of any
  // process begins with that executor's id.
  return `${keepDaemons ? 'daemon:' : ''}${ownInstanceId()}:${programs}:`;
}
