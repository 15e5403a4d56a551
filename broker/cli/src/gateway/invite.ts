/** Implements `reelhost gateway invite`, which prints a code for one other host to join, and the line to type there. */
import { isLoopback } from '@reelhost/daemon/net/loopback';
import { ExitCode } from '../exit-codes.js';
import { formatMoment } from '../terminal/amounts.js';
import { print, printJson, printNotice } from '../terminal/terminal.js';
import { askGateway, type GatewayLocation } from './owner-access.js';

interface Invitation extends Readonly<Record<string, unknown>> {
  readonly orgId: string;
  readonly code: string;
  /** The code for `reelhost join`. */
  readonly joinCode: string;
  readonly expiresAt: string;
  readonly gateway: string;
  /** The whole `reelhost join` line for the other host. */
  readonly command: string;
  /** The name of the invited sender. Absent if it invites a runner. */
  readonly sender?: string;
}

/** Makes an invitation and prints it. */
export async function invite(
  options: GatewayLocation & { org?: string; sender?: string; json?: boolean },
): Promise<number> {
  const { org, sender } = options;
  const body = { orgId: org, sender };
  const invitation = await askGateway<Invitation>(options, 'POST', '/invitations', body);
  const { orgId, expiresAt, gateway, command } = invitation;
  if (options.json === true) printJson({ schema: 'reelhost.invitation/1', ...invitation });
  else {
    print('Run this on the other host:', '', `  ${command}`, '');
    const role = sender === undefined ? 'run jobs of' : `send jobs as "${sender}", in`;
    print(`It works once, until ${formatMoment(new Date(expiresAt))}. The host will ${role} organisation "${orgId}".`);
  }
  const fault = reachFault(gateway);
  if (fault !== undefined) printNotice(`! ${fault}`);
  return ExitCode.done;
}

/** Returns why other hosts cannot reach this address and how to fix that, or undefined if no reason is known. */
function reachFault(gateway: string): string | undefined {
  const { hostname, protocol } = new URL(gateway);
  const start = 'reelhost gateway --host 0.0.0.0 --tls-own';
  if (isLoopback(hostname))
    return `Only this host can reach ${gateway}. For other hosts, start the gateway with: ${start}`;
  return protocol === 'http:' ? `Other hosts can join only over https. Start the gateway with: ${start}` : undefined;
}
