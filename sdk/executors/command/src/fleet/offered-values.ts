/** Checks a sender's values against the `offer_args` of the host. */
import type { Offer, OfferedValue } from '@reelhost/daemon/internal';
import { TaskError } from '@reelhost/sdk';

/** The owner's own values. `dpi=300` on a command line is text, and means the number in `offer_args`. */
export function allowedValues(
  { task, args }: Offer,
  values: Readonly<Record<string, unknown>>,
): Record<string, OfferedValue> {
  const chosen = Object.entries(values).map(([name, value]) => {
    const allowed = Object.hasOwn(args, name) ? args[name] : undefined;
    const found = allowed?.find((each) => typeof value !== 'object' && String(each) === String(value));
    if (found !== undefined) return [name, found] as const;
    const problem =
      allowed === undefined
        ? `takes no argument ${JSON.stringify(name.slice(0, 64))}, only ${['file', 'out', ...Object.keys(args)].join(', ')}`
        : `does not allow ${name}=${JSON.stringify(value).slice(0, 64)}, only ${allowed.join(', ')}`;
    throw new TaskError('invalid_args', `${task} ${problem}; the host's owner can add it to offer_args`);
  });
  return Object.fromEntries(chosen);
}
