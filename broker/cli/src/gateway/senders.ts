/** Lists and revokes the senders of a gateway, for `reelhost gateway devices` and `revoke`. */
import { ExitCode } from '../exit-codes.js';
import { formatMoment } from '../terminal/amounts.js';
import { cut, table } from '../terminal/table.js';
import { print, printJson } from '../terminal/terminal.js';
import { askGateway, type GatewayLocation } from './owner-access.js';

const MAX_NAME_WIDTH = 30;
const MAX_STATE_WIDTH = 80;

export interface Sender extends Readonly<Record<string, unknown>> {
  readonly senderId: string;
  readonly name: string;
  readonly orgId: string;
  /** When the sender's invitation expires. Null once it has joined. */
  readonly invitedUntil: string | null;
  /** When the sender joined. Null while it is only invited. */
  readonly joinedAt: string | null;
  /** When the sender was revoked, or null. */
  readonly revokedAt: string | null;
}

export async function readSenders(location: GatewayLocation): Promise<readonly Sender[]> {
  return (await askGateway<{ senders: readonly Sender[] }>(location, 'GET', '/senders')).senders;
}

/** Returns the headings, and then one line for each sender. */
export function senderTable(senders: readonly Sender[]): string[] {
  const rows = senders.map((one) => [
    cut(one.name, MAX_NAME_WIDTH),
    cut(one.orgId, MAX_NAME_WIDTH),
    one.joinedAt === null ? '' : formatMoment(new Date(one.joinedAt)),
    stateOf(one),
    one.senderId,
  ]);
  return table(['sender', 'organisation', 'joined', 'state', 'id'], rows, MAX_STATE_WIDTH);
}

function stateOf({ revokedAt, invitedUntil }: Sender): string {
  if (revokedAt !== null) return `revoked ${formatMoment(new Date(revokedAt))}`;
  if (invitedUntil === null) return 'active';
  const end = new Date(invitedUntil);
  return end.getTime() > Date.now() ? `invited until ${formatMoment(end)}` : 'invitation expired';
}

export async function revokeSender(
  { senderId }: Sender,
  options: GatewayLocation & { json?: boolean },
): Promise<number> {
  const revoked = await askGateway<Sender>(options, 'DELETE', `/senders/${senderId}`);
  const { name, joinedAt } = revoked;
  if (options.json === true) printJson({ schema: 'reelhost.sender-revoked/1', ...revoked });
  else if (joinedAt === null) print(`The invitation of the sender ${name} is withdrawn.`);
  else {
    print(`The sender ${name} is revoked: within 10 s its token is refused, and its jobs are cancelled.`);
    print(`To let it rejoin: reelhost gateway invite --sender ${name}`);
  }
  return ExitCode.done;
}
