/** Checks that the broker can tell its owner from the other users of a shared socket. */
import { existsSync, statSync } from 'node:fs';
import { type CheckResult, pass, warn } from '@reelhost/daemon/host/host-check';
import { peerLookupProblem } from '@reelhost/daemon/syscalls/peer-user';
import { OWNER_SOCKET_SUFFIX } from '@reelhost/protocol/internal';

/**
 * Checks that the user of a connection can be looked up, if the socket is shared now or the configured `brokerArgs`
 * would share it. Returns no result for a private socket.
 */
export function checkSharedSocket(socket: string, brokerArgs: readonly string[] = []): CheckResult[] {
  const isSharedNow = existsSync(socket) && ((statSync(socket, { throwIfNoEntry: false })?.mode ?? 0) & 0o022) !== 0;
  if (!isSharedNow && !/--socket-mode[ =]0660/.test(brokerArgs.join(' '))) return [];
  const problem = peerLookupProblem();
  if (problem === undefined)
    return [pass('socket_user', 'the socket is shared, and the kernel names the user of each connection')];
  const message = `${problem}, so your Tay clients count as another user of the shared socket`;
  const forClients = `give those programs the path ${socket}${OWNER_SOCKET_SUFFIX}`;
  const forExecutors = 'Without the lookup, an [[executor]] that runs as another user needs private_socket = false';
  return [warn('socket_user', message, `${forClients}. ${forExecutors}`)];
}
