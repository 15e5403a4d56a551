import { expect, it } from 'vitest';
import { entryOf } from '../client/jobs/history.js';
import { failedJobName } from './failed-job-name.js';

const waiting = { id: 'a', task: 't', queue: 'q', name: 'talk.mov', state: 'scheduled', created_at: 5 };
const ended = { ...waiting, state: 'discarded', completed_at: 9, failed_step: { id: 'b', step_path: ['text'] } };

it.each([
  ['command_failed', 'talk.mov, step text', 1],
  ['dependency_failed', 'talk.mov', 0],
])('asks the broker for the failed step only if the job has run: %s', async (type, name, questions) => {
  let asked = 0;
  const inspect = async () => {
    asked++;
    return { data: [ended], nextCursor: null };
  };
  const named = await failedJobName({ inspect }, entryOf([waiting]), { state: 'discarded', error: { type } });
  expect([named, asked]).toEqual([name, questions]);
});
