/**
 * Builds the seccomp profile of a benchmark. It extends the container engine's own profile with only
 * `personality(ADDR_NO_RANDOMIZE)` and the calls that the owner has allowed. The benchmark harnesses Iai and Gungraun
 * switch ASLR off with that call, which the default profiles of Docker and Podman refuse.
 */
import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import type { FoundEngine } from '@reelhost/containers/find';
import { keepSource } from '@reelhost/session-ops/kept-code';
import type { Options } from './options.js';

interface Rule {
  readonly names?: readonly string[];
  readonly action: string;
  readonly args?: readonly object[];
}

interface Profile {
  readonly syscalls?: readonly Rule[] | null;
}

const ADDR_NO_RANDOMIZE = 0x0040000;
const ALLOW = 'SCMP_ACT_ALLOW';
const DOCKER_DEFAULT = keepSource(() => readFileSync(new URL('../seccomp/default.json', import.meta.url)));
/**
 * System calls in our copy of Docker's profile, keyed by the first major version of Docker that always allows them.
 * They are removed for an older engine, so that our profile allows no more than that engine's own.
 */
const ALLOWED_SINCE = {
  25: 'cachestat fchmodat2 futex_requeue futex_wait futex_wake map_shadow_stack',
};
/**
 * The allowed socket families: Unix, IPv4, IPv6, netlink and packet. They replace the rule in our copy of Docker's
 * profile, which allows all but vsock, because later versions of Docker refuse more, such as AF_ALG.
 */
const SOCKET_FAMILIES = [1, 2, 10, 16, 17];

export function optedInCalls(options: Pick<Options, 'allow-perf-events' | 'allow-io-uring'>): string[] {
  return [
    ...(options['allow-perf-events'] ? ['perf_event_open'] : []),
    ...(options['allow-io-uring'] ? ['io_uring_setup', 'io_uring_enter', 'io_uring_register'] : []),
  ];
}

/** @returns the profile as JSON. @throws if the engine's own profile cannot be read from this host */
export async function benchmarkProfile(
  found: FoundEngine,
  calls: readonly string[],
  signal: AbortSignal,
): Promise<string> {
  // Remove the allowed calls from existing rules first, because Podman's rules that refuse them by name would win.
  const base = without(await engineProfile(found, signal), calls);
  const added: Rule[] = [
    allowedWith('personality', ADDR_NO_RANDOMIZE),
    ...calls.map((name) => ({ names: [name], action: ALLOW })),
  ];
  return JSON.stringify(withRules(base, added));
}

async function engineProfile(found: FoundEngine, signal: AbortSignal): Promise<Profile> {
  const path = found.container === 'podman' ? await podmanProfilePath(found, signal) : dockerProfilePath(found);
  if (path === undefined) {
    const later = Object.entries(ALLOWED_SINCE).filter(([major]) => Number.parseInt(found.version, 10) < Number(major));
    const base = without(parse(DOCKER_DEFAULT()), ['socket', ...later.flatMap(([, names]) => names.split(' '))]);
    return withRules(
      base,
      SOCKET_FAMILIES.map((family) => allowedWith('socket', family)),
    );
  }
  if (!path.startsWith('/') || found.containerMode === 'vm') throw new Error('it is not a file on this host');
  return parse(await readFile(path, 'utf8'));
}

/** Returns the path of Docker's seccomp profile, or undefined for the built-in one. */
function dockerProfilePath({ support }: FoundEngine): string | undefined {
  const option = support.SecurityOptions?.find((each) => each.startsWith('name=seccomp'));
  const path = /,profile=(.*)/.exec(option ?? '')?.[1];
  return path === 'builtin' || path === 'default' ? undefined : path;
}

/** Returns the path of Podman's seccomp profile, which only its own API reports. Empty for the built-in profile. */
async function podmanProfilePath({ engine }: FoundEngine, signal: AbortSignal): Promise<string> {
  const call = { path: '/v4.0.0/libpod/info', method: 'GET', statusCodes: { 200: true } };
  const info = await engine.once(
    (abortSignal) =>
      new Promise<unknown>((resolve, reject) =>
        engine.docker.modem.dial({ ...call, abortSignal }, (error, answer) =>
          error ? reject(error) : resolve(answer),
        ),
      ),
    { signal },
  );
  return (info as { host?: { security?: { seccompProfilePath?: string } } }).host?.security?.seccompProfilePath ?? '';
}

function parse(json: string): Profile {
  return JSON.parse(json) as Profile;
}

function without(profile: Profile, calls: readonly string[]): Profile {
  const syscalls = (profile.syscalls ?? [])
    .map((rule) => (rule.names ? { ...rule, names: rule.names.filter((name) => !calls.includes(name)) } : rule))
    .filter(({ names }) => names?.length !== 0);
  return { ...profile, syscalls };
}

function withRules(profile: Profile, rules: readonly Rule[]): Profile {
  return { ...profile, syscalls: [...(profile.syscalls ?? []), ...rules] };
}

/** Allows a call only with this first argument. */
function allowedWith(name: string, value: number): Rule {
  return { names: [name], action: ALLOW, args: [{ index: 0, value, op: 'SCMP_CMP_EQ' }] };
}
