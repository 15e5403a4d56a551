import { type CheckResult, fail, skip } from '@reelhost/daemon/host/host-check';
import { BencherTable } from '../config/bencher-table.js';
import type { UpConfig } from '../config/config.js';
import type { HostStatus } from '../status/host-status.js';
import { planParts } from '../up/plan/plan.js';
import { checkGateway, flagsOfPart } from './network-checks.js';

/**
 * Checks the server, key and container engine of a Bencher runner, if there is one. The settings come from `[bencher]`,
 * else from the running host, else from the variables of `bencher up`.
 */
export async function checkBencher(given: UpConfig, { up }: HostStatus): Promise<CheckResult[]> {
  const table = given.bencher ?? (up?.alive === true ? up.bencher : undefined);
  const hasVariables = ['BENCHER_HOST', 'BENCHER_RUNNER', 'BENCHER_RUNNER_KEY'].every((name) => process.env[name]);
  if (!(table?.enabled ?? hasVariables)) return [];
  const bencher = table ?? BencherTable.safeParse({}).data;
  if (bencher === undefined) return [fail('bencher', 'BENCHER_HOST is not a plain https:// or http:// URL', null)];
  const config = { ...given, bencher };
  const server = await checkGateway(bencher.host, bencher.ca_file, flagsOfPart(config, 'bencher'));
  const executor = planParts(config, config.log_level, process.env).find(
    ({ name, isOurs }) => isOurs && name === 'executor benchmark',
  );
  const { checkHost } = await import('@reelhost/executor-benchmark/main');
  const { runner = process.env['BENCHER_RUNNER'], key_file = process.env['BENCHER_RUNNER_KEY'] } = bencher;
  const unchecked =
    up?.alive === true && up.bencher !== undefined && !(runner && key_file)
      ? skip('runner_key', 'only the running host has the key and the runner name')
      : undefined;
  return [
    // Change the network checks' codes, such as `dns`, to `bencher`, so that they differ from the gateway's checks.
    ...server.map((result) => (result.code === 'runner_key' ? (unchecked ?? result) : { ...result, code: 'bencher' })),
    // Ignore errors here, because the `config` check reports wrong arguments.
    ...(executor === undefined
      ? []
      : await checkHost(executor.env, executor.args.slice(executor.args.indexOf('benchmark') + 1)).catch(() => [])),
  ];
}
