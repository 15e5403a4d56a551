import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { DAY_MS } from '../core/limits.js';
import { startGateway } from '../gateway.js';
import { openSqlite } from '../store/sqlite.js';

test('the history survives a start with a clock that is a year ahead, unless that lasts an hour', async () => {
  const ownerFolder = mkdtempSync(join(tmpdir(), 'retention-'));
  onTestFinished(() => rmSync(ownerFolder, { recursive: true }));
  const closedAt = Date.now();
  const rowsAfterStart = async (now: number, sql = 'SELECT id FROM runner_sessions'): Promise<unknown> => {
    const database = { ...openSqlite(join(ownerFolder, 'gateway.sqlite')), now: async () => undefined };
    const clock = { now: () => now, at: () => () => undefined };
    const gateway = await startGateway({ database, ownerFolder, clock });
    // A lapsed duty would make the next start wait before its first removal.
    const [rows] = await database.run([sql], ['DELETE FROM duties']).finally(() => gateway.crash());
    return rows;
  };
  await rowsAfterStart(
    closedAt,
    `INSERT INTO runner_sessions (id, job_id, execution_id, opened_at, closed_at, last_op_at)
     VALUES ('s', 'j', 'e', 1, ${closedAt}, 1)`,
  );
  expect(await rowsAfterStart(closedAt + 365 * DAY_MS)).toEqual([{ id: 's' }]);
  expect(await rowsAfterStart(closedAt + 365 * DAY_MS + 3_600_000)).toEqual([]);
});
