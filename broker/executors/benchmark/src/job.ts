/** Reads a job, and decides whether this host may and can run it. */
import type { BenchmarkArgs } from '@reelhost/daemon/tasks/benchmark';
import { TaskError } from '@reelhost/sdk';
import { parseArgs } from '@reelhost/session-ops/ops/op';
import { z } from 'zod';
import type { ContainerHost } from './find-host.js';
import { digest, type RunConfig } from './image/manifest.js';
import type { Options } from './options.js';

/** Iterations are limited because they all share the size limit of one result. */
const MAX_ITERATIONS = 1_000;
const MAX_FILES = 255;
/** The longest job timeout that the broker accepts. */
const MAX_TIMEOUT_SEC = 86_400;
/** The smallest memory limit that Docker accepts. */
const MIN_MEMORY_BYTES = 6 * 1024 ** 2;
/**
 * The factor by which a job's requested memory may exceed the host's. A Bencher spec states the installed memory, which
 * is more than the kernel reports.
 */
const MEMORY_MARGIN = 1.1;

const text = z.string().refine((value) => !value.includes('\0'), 'contains a NUL');
const size = z
  .number()
  .min(1)
  .transform((value) => Math.min(Math.floor(value), 2 ** 52));

const job = z.object({
  image: z.object({
    registry: z.url({ protocol: /^https?$/ }),
    repository: z
      .string()
      .max(255)
      .refine((name) => name.split('/').every((part) => /^[a-z0-9][\w.-]*$/.test(part)), 'expected a repository name'),
    digest,
    token: z
      .string()
      .regex(/^[!-~]+$/, 'expected a bearer token')
      .optional(),
  }),
  entrypoint: z.array(text).optional(),
  cmd: z.array(text).optional(),
  env: z.record(text.regex(/^[^=]+$/), text).default({}),
  iterations: z.int().min(0).max(MAX_ITERATIONS).default(1),
  allowFailure: z.boolean().default(false),
  files: z.array(text.min(1).max(4_096)).max(MAX_FILES).default([]),
  sizesOnly: z.boolean().default(false),
  timeoutSec: z
    .number()
    .positive()
    .transform((value) => Math.min(value, MAX_TIMEOUT_SEC)),
  graceSec: z.number().min(0).max(MAX_TIMEOUT_SEC).default(0),
  cpu: z.int().positive(),
  memoryBytes: size.pipe(z.number().min(MIN_MEMORY_BYTES)),
  diskBytes: size,
  network: z.boolean().default(false),
  sandbox: z.string().optional(),
  os: z.string().default('linux'),
  architecture: z.string().optional(),
}) satisfies z.ZodType<BenchmarkArgs>;

export type Job = z.infer<typeof job>;

/** Parses a job and checks it against this host. @throws TaskError `invalid_args`, `not_allowed`, `unsupported_spec` */
export function admitJob(args: unknown, host: ContainerHost, options: Options): Job {
  const read = parseArgs(job, args);
  const unsupported = specProblem(read, host);
  if (unsupported !== undefined) throw new TaskError('unsupported_spec', `the job asks for ${unsupported}`);
  const refuse = (what: string, flag: string): TaskError =>
    new TaskError('not_allowed', `the job asks for ${what}; the owner of this host can allow that with ${flag}`);
  if (read.sandbox !== undefined && !options['allow-container-sandbox'])
    throw refuse('Firecracker, and would run in a container instead', '--allow-container-sandbox');
  if (read.network && !options['allow-network']) throw refuse('network access', '--allow-network');
  return read;
}

function specProblem({ os, architecture, sandbox, cpu, memoryBytes }: Job, host: ContainerHost): string | undefined {
  const own = host.architecture.replace('amd64', 'x86_64').replace('arm64', 'aarch64');
  if (os !== 'linux' || (architecture ?? own) !== own)
    return `${os} on ${architecture ?? own}, and this host runs linux on ${own}`;
  if (sandbox !== undefined && sandbox !== 'firecracker') return `the unknown sandbox ${JSON.stringify(sandbox)}`;
  if (cpu > host.cpus.length) return `${cpu} CPUs, and this host offers ${host.cpus.length}`;
  if (host.memoryBytes > 0 && memoryBytes > host.memoryBytes * MEMORY_MARGIN)
    return `${memoryBytes} bytes of memory, and this host has ${host.memoryBytes}`;
  return undefined;
}

/** Combines the job's entrypoint and command with the image's defaults. @throws TaskError `invalid_args` */
export function commandOf({ entrypoint, cmd }: Job, image: RunConfig): string[] {
  const argv = [
    ...(entrypoint ?? image.Entrypoint ?? []),
    ...(cmd ?? (entrypoint === undefined ? image.Cmd : []) ?? []),
  ];
  // Docker reads an entrypoint of one empty string as none.
  if (argv[0] === '') argv.shift();
  if (!argv[0]) throw new TaskError('invalid_args', 'neither the job nor its image names a command');
  return argv;
}
