/**
 * A complete session executor: it compresses files with gzip. Start it with `node gzip.mjs --socket PATH`; `--help`
 * lists its options. It brings one op. Options, log, signals, limits and the ops stage, read, publish, stat and close
 * come from the package.
 */
import { parseArgs } from '@reelhost/session-ops/ops/op';
import { runProgram } from '@reelhost/session-ops/process/program';
import { serveSessions } from '@reelhost/session-ops/serve';
import { resolveFile } from '@reelhost/session-ops/session/session-path';
import { z } from 'zod';

const compressArgs = z.object({ path: z.string(), level: z.number().int().min(1).max(9).default(6) });

/** {path, level?} → {exitCode, path}: makes `<path>.gz` beside the file. */
async function compress(args, run) {
  const { path, level } = parseArgs(compressArgs, args);
  const source = await resolveFile(run.sessionDir, path);
  const { exitCode } = await runProgram(run, {
    name: 'gzip',
    program: '/bin/gzip',
    argv: [`-${level}`, '--keep', '--force', source.absolute],
    environment: { PATH: '/usr/bin:/bin' },
    timeoutSec: 600,
  });
  return { exitCode, path: `${source.relative}.gz` };
}

const executor = {
  name: 'gzip',
  about: 'Compresses files of a session.',
  tasks: ['example.files.v1'],
  ops: { compress },
};
process.exitCode = await serveSessions(executor, process.argv.slice(2));
