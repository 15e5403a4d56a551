/** The example without an SDK, which follows only docs/reference/executor-protocol.md. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { requires } from '@reelhost/fixtures/harness';
import { expect, it } from 'vitest';
import type { CaseResult } from './checks.js';

const MAIN = fileURLToPath(new URL('../dist/main.js', import.meta.url));
const EXAMPLE = fileURLToPath(new URL('../examples/executor.pl', import.meta.url));

it.runIf(requires('perl'))(
  'the Perl example passes, and skips only checks of two optional tasks',
  { timeout: 120_000 },
  async () => {
    // JSON::PP needs several CPU seconds for the 4 MiB of `large-values`.
    const args = [MAIN, '--json', '--copies', '4', '--wait', '30', '--', 'perl', EXAMPLE];
    const { code, out } = await new Promise<{ code: unknown; out: string }>((resolve) => {
      execFile(process.execPath, args, (error, out) => resolve({ code: error === null ? 0 : error.code, out }));
    });
    const { checks } = JSON.parse(out) as { checks: CaseResult[] };
    const having = (outcome: string) => checks.filter((check) => check.outcome === outcome);

    expect(having('failed')).toEqual([]);
    const skipped = having('skipped').map(({ id }) => id);
    expect(skipped.sort()).toEqual(['dependencies', 'large-dependency', 'progress', 'units']);
    expect(code).toBe(0);
  },
);
