/** Defines `[queues]`, and the names that the owner may give a queue. */
import { z } from 'zod';
import { queueNameProblem } from '../core/queue-name.js';

/** The highest `queue_concurrency` of the broker. */
const MAX_RUNNING = 65_535;
const RANGE = `must be a whole number in 1..${MAX_RUNNING}`;

const Name = z.string().superRefine((name, context) => {
  const message = queueNameProblem(name);
  if (message !== undefined) context.addIssue({ code: 'custom', message });
});

/** The `[queues]` table, which says how many jobs of a queue may run at once. */
export const Queues = z.record(
  Name,
  z.int(RANGE).min(1, `${RANGE}; to hold a queue back, use "reelhost pause --queue"`).max(MAX_RUNNING, RANGE),
);
