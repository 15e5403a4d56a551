/** Defines the upstream for Bencher's runner channel: its flags, endpoint and state machine. */
import { type Command, Option } from 'commander';
import type { ConfiguredUpstream, UpstreamDefinition } from '../../definition.js';
import { wholeNumber } from '../../whole-number.js';
import { MIN_MESSAGE_BYTES, restore, type Settings, SHORT_POLL_SEC, statusOf, step } from './core/index.js';
import { channelUrl, readKey } from './endpoint.js';
import { checkKey } from './key-check.js';

type Flags = {
  host?: string;
  runner?: string;
  keyFile?: string;
  insecureHttp: boolean;
  pollTimeout?: number;
  claimWhileBusy: boolean;
  maxMessageBytes: number;
  maxWaitSec: number;
  drainLimitSec: number;
};

/** The default poll timeout with `--claim-while-busy`. It equals that of Bencher's own runner. */
const LONG_POLL_SEC = 55;
const MIB = 1_048_576;
const MAX_INBOUND_BYTES = 8 * MIB;

export const bencher: UpstreamDefinition = {
  protocol: 'bencher',
  files: { stem: 'bencher', status: 'bencherStatus' },
  rowsOutliveBoot: true,
  declare,
  configure,
  check: async ({ dial }) => [await checkKey(dial)],
};

function declare(command: Command): void {
  command
    .addOption(new Option('--host <url>', "Bencher's API server").env('BENCHER_HOST'))
    .addOption(new Option('--runner <name>', "the runner's slug or UUID").env('BENCHER_RUNNER'))
    .option('--key-file <file>', 'file with the runner key, mode 0600 (default: BENCHER_RUNNER_KEY)')
    .option('--insecure-http', 'allow http:// beyond loopback', false)
    .option('--claim-while-busy', 'claim jobs even while other work runs on the host', false)
    .option(
      '--poll-timeout <sec>',
      `length of one poll (default: ${SHORT_POLL_SEC}, or ${LONG_POLL_SEC} with --claim-while-busy)`,
      wholeNumber(1, 900),
    )
    .option(
      '--max-message-bytes <n>',
      "the server's request_body_max_bytes",
      wholeNumber(MIN_MESSAGE_BYTES, 1_024 * MIB),
      MIB,
    )
    .option('--max-wait-sec <sec>', 'longest time from the claim to the start', wholeNumber(1, 86_400), 3_600)
    .option('--drain-limit-sec <sec>', 'how long a shutdown waits for a benchmark', wholeNumber(1, 3_600), 120);
}

function configure(command: Command): ConfiguredUpstream {
  const { host = '', runner = '', ...flags } = command.opts<Flags>();
  const url = channelUrl(host, runner, flags.insecureHttp);
  const headers = (): Record<string, string> => ({ authorization: `Bearer ${readKey(flags.keyFile)}` });
  headers();
  const settings: Settings = {
    runner,
    pollTimeoutSec: flags.pollTimeout ?? (flags.claimWhileBusy ? LONG_POLL_SEC : SHORT_POLL_SEC),
    claimsWhileBusy: flags.claimWhileBusy,
    maxMessageBytes: flags.maxMessageBytes,
    maxWaitMs: flags.maxWaitSec * 1_000,
    drainLimitMs: flags.drainLimitSec * 1_000,
  };
  return {
    endpoint: { url, headers, maxMessageBytes: MAX_INBOUND_BYTES },
    identity: { kind: 'runner', name: runner },
    create: ({ rows, paused, now }) => {
      const state = restore(settings, rows, paused, now);
      return {
        step: (input, at, random) => step(state, input, at, random),
        status: (at) => statusOf(state, at),
        ownsSession: () => false,
      };
    },
  };
}
