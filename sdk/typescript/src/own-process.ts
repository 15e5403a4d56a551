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

/** Names this process's PID namespace, in which its pid is valid. Undefined except on Linux. */
export function pidNamespace(): string | undefined {
  try {
    return `${readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()}/${readlinkSync('/proc/self/ns/pid')}`;
  } catch {
    return undefined;
  }
}

/**
 * Returns the environment that marks a guard as belonging to this process. If this process dies, the broker keeps this
 * process's resources reserved until the guard has ended.
 */
export function guardEnvironment(): { REELHOST_OWNER: string } {
  return { REELHOST_OWNER: `${ownInstanceId()}:` };
}

/**
 * Returns a new marker, which is the value of `REELHOST_OWNER` for one program. The program's descendants inherit it,
 * even if they leave its process group.
 */
export function nextProgramMarker(keepDaemons: boolean): string {
  programs += 1;
  // With `keepDaemons`, prefix the marker, so that a surviving daemon blocks no resources. The broker keeps a dead
  // executor's resources reserved while the marker of any process begins with that executor's id.
  return `${keepDaemons ? 'daemon:' : ''}${ownInstanceId()}:${programs}:`;
}
