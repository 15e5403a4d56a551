/** Reads the flags with which a running `up` of 0.16.0 starts a task with `gateway`, and the component `offers`. */
import type { FleetTaskSettings } from '@reelhost/daemon/tasks/fleet-task-settings';
import { type Offer, TOKEN_FILE_VARIABLE } from '@reelhost/daemon/tasks/offers';
import { anyText, type OptionTable } from '@reelhost/session-ops/options';

const TEXT = { value: 'TEXT', help: 'for a host of 0.16.0', read: anyText };
const JSON_VALUE = { ...TEXT, read: JSON.parse };
const JSON_FLAGS =
  'labels defaults inputs replace concurrency timeout-sec max-output-bytes max-input-files max-input-bytes';

export const SEND_FLAGS: OptionTable = Object.fromEntries([
  ...['task', 'gateway', 'ca-file', 'org'].map((flag) => [flag, TEXT]),
  ...JSON_FLAGS.split(' ').map((flag) => [flag, JSON_VALUE]),
]);

export function settingsOfSendFlags(flags: Readonly<Record<string, unknown>>): FleetTaskSettings {
  const keys = Object.keys(SEND_FLAGS).map((flag) => [
    flag === 'task' ? 'name' : flag.replaceAll('-', '_'),
    flags[flag],
  ]);
  return Object.fromEntries([...keys, ['token_file', process.env[TOKEN_FILE_VARIABLE]]]);
}

export const OFFER_FLAG = {
  ...TEXT,
  repeatable: true,
  read(json: string): Offer {
    const { args, ranges, texts, inputLimits, isIdempotent, ...same } = JSON.parse(json);
    const limits = { max_input_files: inputLimits?.maxFiles, max_input_bytes: inputLimits?.maxBytes };
    return { ...same, ...limits, offer_args: { ...args, ...ranges, ...texts }, idempotent: isIdempotent };
  },
} as const;
