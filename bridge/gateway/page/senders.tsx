/** Renders the list of senders. */
import type { JSX } from 'preact';
import type { SenderRow } from '../src/core/dashboard.ts';
import type { Part } from '../src/core/fleet.ts';
import { Act } from './act.tsx';
import { Since } from './lists.tsx';
import { Cell, List } from './table.tsx';
import { age } from './words.ts';

const DOTS: Readonly<Record<SenderRow['state'], string>> = {
  active: 'online',
  invited: 'paused',
  'invitation expired': 'away',
  revoked: 'away',
};
const REVOCATION =
  "The sender's jobs are cancelled, and its token is no longer accepted. To rejoin, it needs a new invitation.";

export function Senders({ part, now }: { part: Part<SenderRow>; now: number }): JSX.Element {
  return (
    <List
      title="Senders"
      part={part}
      few={10}
      empty="The fleet has no sender."
      heads={{
        Name: '14%',
        Organisation: '10%',
        State: '20%',
        'Last seen': '14%',
        Waiting: '13%',
        Running: '14%',
        '': '15%',
      }}
      row={({ id, name, orgId, state, seenAt, revokedAt, waiting, held }) => (
        <tr key={id}>
          <Cell name="Name">
            <span title={id}>{name}</span>
          </Cell>
          <Cell name="Organisation">{orgId}</Cell>
          <Cell name="State">
            <i class={DOTS[state]} /> {state} <Since at={revokedAt} now={now} />
          </Cell>
          <Cell name="Last seen">{seenAt === null ? '–' : `${age(seenAt, now)} ago`}</Cell>
          <Cell name="Waiting">{waiting.toLocaleString('en')}</Cell>
          <Cell name="Running">{held.toLocaleString('en')}</Cell>
          <Cell name="">
            {(state === 'active' || state === 'invited') && (
              <Act
                call={['DELETE', `api/senders/${encodeURIComponent(id)}`]}
                name="Revoke"
                about={`${name} (sender)`}
                question={state === 'active' ? REVOCATION : 'The invitation is withdrawn.'}
              />
            )}
          </Cell>
        </tr>
      )}
    />
  );
}
