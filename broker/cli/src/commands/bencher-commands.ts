/** Declares `reelhost bencher up`, whose flags correspond to the keys of `[bencher]`. */
import { InvalidArgumentError, Option } from 'commander';
import type { BencherUpFlags } from '../bencher/bencher-up.js';
import { IGNORED_FLAGS } from '../bencher/ignored-flags.js';
import type { CommandMaker } from './command-maker.js';

const CACHE_NEEDED = 'the image cache is always on, and needs a size in bytes';

export function declareBencherCommands(maker: CommandMaker): void {
  const up = maker
    .command('bencher', 'Run benchmarks for a Bencher server.')
    .command('up')
    .description('Start a Bencher runner: broker, bridge and container executor.')
    .showHelpAfterError('(see: reelhost bencher up --help)')
    .addHelpText(
      'after',
      '\nExamples:\n  $ reelhost bencher up --host https://bencher.example.com --runner lab-1 \\\n      --key-file runner.key',
    )
    .option('--host <url>', "Bencher's API server (BENCHER_HOST; default: Bencher Cloud)")
    .option('--runner <name>', "the runner's slug or UUID (BENCHER_RUNNER)")
    .option('--key-file <file>', 'file with the runner key, mode 0600 (default: BENCHER_RUNNER_KEY)')
    .addOption(
      new Option('--key <key>', 'the key itself; visible to other users in the process list').conflicts('keyFile'),
    )
    .option('--claim-while-busy', 'claim jobs even while other work runs')
    .option('--poll-timeout <sec>', 'length of one poll (2; 55 with --claim-while-busy)', parseWhole)
    .option('--insecure-http', 'allow http:// beyond loopback')
    .option('--ca-file <file>', 'additional CA certificates (PEM)')
    .option('--max-message-bytes <n>', "the server's request_body_max_bytes (1048576)", parseWhole)
    .option('--max-wait-sec <sec>', 'longest time from the claim to the start (3600)', parseWhole)
    .option('--drain-limit-sec <sec>', 'how long a shutdown waits for a benchmark (120)', parseWhole)
    .option(
      '--allow-registry <url>',
      "a registry besides the server's (repeatable)",
      (url: string, others: string[] = []) => [...others, url],
    )
    .option('--allow-network', 'run specs that ask for network')
    .option('--allow-container-sandbox', 'run Firecracker specs in a container')
    .option('--allow-perf-events', 'let benchmarks call perf_event_open')
    .option('--allow-io-uring', 'let benchmarks use io_uring')
    .option('--engine <socket>', 'the container engine (DOCKER_HOST)')
    .option('--cpus <list>', 'the CPUs for benchmarks, such as 2-5,7')
    .option('--image-cache-bytes <n>', 'size of the image cache (BENCHER_IMAGE_CACHE_SIZE)', parseWhole)
    // Bencher's own runner uses this name for `--image-cache-bytes`.
    .addOption(new Option('--image-cache-size <n>').env('BENCHER_IMAGE_CACHE_SIZE').hideHelp())
    .option('--max-processes <n>', 'processes in one container', parseWhole)
    .option('--socket <path>', "the broker's socket (TAY_SOCKET_PATH)")
    .option('--state-dir <dir>', 'the state directory (REELHOST_STATE_DIR)')
    .option('--check', 'check the settings, start nothing')
    .addOption(
      new Option('--log-level <level>', 'for all components').choices(['trace', 'debug', 'info', 'warn', 'error']),
    );
  const notes = new Set<string>();
  for (const { why, flags } of IGNORED_FLAGS) {
    for (const option of flags.map((flag) => new Option(flag).hideHelp())) {
      up.addOption(option).on(`option:${option.name()}`, () => notes.add(`${option.long} is ignored: ${why}`));
    }
  }
  up.action(async (flags: BencherUpFlags) => {
    const size = String(flags['imageCacheSize'] ?? '');
    if (/^[1-9]\d{0,14}$/.test(size)) flags['imageCacheBytes'] ??= Number(size);
    else if (size !== '') notes.add(`--image-cache-size (BENCHER_IMAGE_CACHE_SIZE) is ignored: ${CACHE_NEEDED}`);
    maker.end(await (await import('../bencher/bencher-up.js')).bencherUp(flags, [...notes]));
  });
}

/** Parses a whole number. The program that receives the value checks its range. */
function parseWhole(text: string): number {
  if (!/^\d{1,15}$/.test(text)) throw new InvalidArgumentError('Give a whole number.');
  return Number(text);
}
