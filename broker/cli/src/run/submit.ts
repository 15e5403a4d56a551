/** Hands an ffmpeg command of the person at this computer to the host, for `run` and `watch`. */
import { randomBytes } from 'node:crypto';
import { basename, dirname } from 'node:path';
import { type FoundFile, LOCAL_RUN_TASK, type PresetOrder, writeLocalOrder } from '@reelhost/daemon/local-run';
import type { BrokerClient, JobHandle } from '@reelhost/sdk';
import { CommandError, ExitCode } from '../exit-codes.js';

/** The longest time that the broker lets a job run. */
const TIMEOUT_MS = 86_400_000;

/** What to run, and where. */
export interface Command {
  /** The words after `ffmpeg`. */
  readonly argv: readonly string[];
  readonly cwd: string;
  readonly unchecked?: boolean;
  readonly found?: FoundFile;
  readonly preset?: PresetOrder | undefined;
}

/** Enqueues a job. The same id again makes no second job. @throws CommandError, BrokerError */
export async function submit(
  client: BrokerClient,
  { argv, cwd, unchecked = false, found, preset }: Command,
  id: string = randomBytes(16).toString('hex'),
): Promise<JobHandle> {
  const { sessionsDir } = client.terms;
  if (sessionsDir === undefined) throw new CommandError(ExitCode.unhealthy, 'this broker is not one of reelhost');
  const order = { schema: 'reelhost.run/1', argv, cwd, unchecked, preset, umask: process.umask() } as const;
  writeLocalOrder(dirname(sessionsDir), id, found === undefined ? order : { ...order, found });
  const args = { title: titleOf(argv) };
  return client.enqueue({ id, task: LOCAL_RUN_TASK, args, timeoutMs: TIMEOUT_MS });
}

/** `ffmpeg in.mov → out.mp4`: the last word is nearly always the output. */
function titleOf(argv: readonly string[]): string {
  const input = argv[argv.indexOf('-i') + 1] ?? '';
  return `ffmpeg ${basename(input)} → ${basename(argv.at(-1) ?? '')}`.slice(0, 200);
}
