/**
 * Defines the `[notify]` table, which names a program that announces events. See docs/reference/configuration.md,
 * Notifications.
 */
import { nearest } from '@reelhost/daemon/nearest';
import { z } from 'zod';
import { END_STATES, NOTICE_STATES } from '../core/notices.js';

const NAMES = ['id', 'state', 'what'];
const EXAMPLE = 'must be a list of words, such as ["notify-send", "{state}", "{what}"]';
const ON_EXAMPLE = 'must be a list, such as ["failed", "idle"]';

const NoticeState = z.enum(NOTICE_STATES, {
  error: ({ input }) => {
    const meant = typeof input === 'string' ? nearest(input.toLowerCase(), NOTICE_STATES) : undefined;
    return `must be one of ${NOTICE_STATES.join(', ')}${meant === undefined ? '' : `; did you mean "${meant}"?`}`;
  },
});

export const NotifyTable = z.strictObject({
  command: z
    .array(z.string(), { error: EXAMPLE })
    .min(1, EXAMPLE)
    .superRefine((words, context) => {
      const [program = 'missing'] = words;
      const add = (message: string): void => context.addIssue({ code: 'custom', message });
      if (program.trim() === '' || /\{\w+\}|^[^/]*\s/.test(program)) add(`${EXAMPLE}; the first is the program alone`);
      if (words.some((word) => word.includes('\0'))) add('cannot contain NUL');
      // Reject a word in braces only if it looks like a misspelt placeholder. Other braces are allowed, because JSON,
      // awk and `${NAME}` need them.
      for (const [, name = ''] of words.join('\n').matchAll(/(?<!\$)\{ ?(\w{1,8}) ?\}/g)) {
        const meant = nearest(name.toLowerCase(), NAMES);
        if (meant !== undefined && !words.some((word) => word.includes(`{${name}}`) && name === meant))
          add(`{${name}} is not a placeholder; write {${meant}}`);
      }
    }),
  on: z.array(NoticeState, { error: ON_EXAMPLE }).default([...END_STATES]),
  /** How many notifications may be sent in a row without a delay. */
  burst: z.int().min(1).max(30).default(5),
  /** After a burst, the time until the next notification is allowed. */
  interval_sec: z.int().min(1).max(86_400).default(30),
  timeout_sec: z.int().min(1).max(3_600).default(10),
});

export type NotifyConfig = z.infer<typeof NotifyTable>;
