/** Who may send `read_output`. */
import { expect, it } from 'vitest';
import { SharedHost } from '../../tests/shared-host.js';

it.each([1001, undefined])('refuses the output to user %s, also that of an open job which is their own', (uid) => {
  const h = new SharedHost({}, {});
  const member = h.client({ isForeign: true, uid });
  for (const job_id of [h.enqueue(member, 'open'), h.submit('open')]) {
    const { error } = h.request(member, 'read_output', { job_id });
    expect(error).toMatchObject({ code: 'output_rejected', reason: 'owner_only' });
  }
});
