/** What a handler learns of its job besides the arguments: the units that it holds, and how its dependencies ended. */
import { type ConformanceCase, same } from './checks.js';
import type { ExecutorSubject } from './executor-subject.js';
import type { Fields } from './raw-peer.js';

const NEEDS = 'conformance.context.v1';
const [FIRST, SECOND, THIRD] = ['c', 'a', 'b'].map((digit) => digit.repeat(32));

export const CONTEXT_CASES: readonly ConformanceCase<ExecutorSubject>[] = [
  {
    id: 'units',
    level: 'reelhost.1',
    needs: NEEDS,
    title: 'tells a handler which units its job holds',
    advice: 'Pass units of execute to the handler. It has a list of names for each resource whose units have names.',
    async run(subject) {
      const peer = await subject.fresh('reelhost.1');
      const units = { gpu: ['1', 'GPU-5f0c'] };
      const ids = subject.order(peer, 'context', {}, { uses: { cpu: 4, gpu: 2 }, units, after: [] });
      const report = await subject.take(peer, 'succeeded', ids);
      peer.reply(report, 'accepted');
      same((report['result'] as Fields)['units'], units, 'units');
    },
  },
  {
    id: 'dependencies',
    level: 'reelhost.1',
    needs: NEEDS,
    title: 'gives a handler the outcomes of its dependencies, in order',
    advice: 'Send after_results: true in hello. Pass after of execute to the handler, and parse each result_json.',
    async run(subject) {
      const peer = await subject.fresh('reelhost.1');
      same(subject.hello['after_results'], true, 'after_results in hello');
      const after = [
        { job_id: FIRST, state: 'completed', failed: false, result_json: '{"text":"Grüße \\"all\\""}' },
        { job_id: SECOND, state: 'discarded', failed: true, error: { type: 'no_audio', message: 'silent' } },
        { job_id: THIRD, state: 'completed', failed: true, result_json: '{"exitCode":3}' },
      ];
      const report = await subject.take(peer, 'succeeded', subject.order(peer, 'context', {}, { after }));
      peer.reply(report, 'accepted');
      const expected = [
        [FIRST, 'completed', false, { text: 'Grüße "all"' }],
        [SECOND, 'discarded', true, 'no_audio'],
        [THIRD, 'completed', true, { exitCode: 3 }],
      ];
      same(endsOf(report), expected, 'after');
    },
  },
  {
    id: 'large-dependency',
    level: 'reelhost.1',
    needs: NEEDS,
    title: 'fetches an outcome that did not fit into execute',
    advice: 'For an entry of after without result_json and error, connect as a client and send watch or result.',
    async run(subject) {
      const peer = await subject.fresh('reelhost.1');
      const next = subject.broker.connections;
      const after = [{ job_id: FIRST, state: 'completed', failed: false }];
      const ids = subject.order(peer, 'context', {}, { after });
      const client = await subject.broker.peer(next, subject.patience.messageMs);
      await client.greet({ extension: true, waitMs: subject.patience.messageMs });
      const asked = await client.take(({ type }) => type === 'watch' || type === 'result');
      if (asked.type === 'watch') {
        client.reply(asked, 'watching', { job_ids: [FIRST], unknown: [] });
        client.push('job_settled', { job_id: FIRST, state: 'completed', result: 'large' });
      } else client.reply(asked, 'result', { result: 'large' });
      const report = await subject.take(peer, 'succeeded', ids);
      peer.reply(report, 'accepted');
      await client.close();
      same(endsOf(report), [[FIRST, 'completed', false, 'large']], 'after');
    },
  },
];

function endsOf(report: Fields): unknown[][] {
  const ends = (report['result'] as Fields)['after'] as Fields[];
  return ends.map(({ id, state, failed, value }) => [id, state, failed, value]);
}
