/** Hostile projects that use up what they get. Each has a ceiling of its own: the limits of its container. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { beforeAll, expect, it } from 'vitest';
import type { Workspace } from './box.js';
import { type BoxKit, describeWithEngine, openBoxKit, refusalOf, sh, thingsOf } from './box.test-kit.js';

const GIB = 1024 ** 3;
const MIN_SCANS = 10;

describeWithEngine('a project that uses up', () => {
  let kit: BoxKit;
  let neighbour: Workspace;
  beforeAll(async () => {
    kit = await openBoxKit();
    neighbour = await kit.open();
    return kit.close;
  });

  it.each<[string, string, string | RegExp, number]>([
    ['processes', 'b() { b | b & }; b; while true; do b; done', /^timeout|"exitCode":2/, 5],
    [
      'processes that detach themselves',
      'while true; do (setsid sleep 98764 &) || true; done',
      /^timeout|"exitCode":2/,
      5,
    ],
    [
      'memory',
      `node -e "const h = []; while (h.length < 500) h.push(Buffer.alloc(1 << 20, 1))"`,
      'memory_limit memory',
      30,
    ],
    ['memory through /tmp', 'cat /dev/zero > /tmp/x; exit 1', 'memory_limit memory', 30],
    ['the workspace', 'cat /dev/zero > x', 'disk_full workspace', 30],
    ['the processor', 'for n in 1 2 3 4 5 6 7 8; do while true; do :; done & done; wait', 'timeout', 5],
    ['the log, with ten gigabytes', `head -c ${10 * GIB} /dev/zero`, 'timeout', 15],
    ['the log, with both outputs', 'yes >&2 & yes', 'timeout', 10],
  ])('%s is contained, and another session keeps working', async (_name, script, end, timeoutSec) => {
    const session = kit.session();
    const workspace = await kit.open(session);
    const memoryBefore = process.memoryUsage().rss;
    let isOver = false;
    const ended = refusalOf(sh(workspace, script, { timeoutSec, onStdout() {}, onStderr() {} })).finally(() => {
      isOver = true;
    });
    let scans = 0;
    while (!isOver) {
      expect(await neighbour.look('package.json')).toMatchObject({ exists: true });
      scans += 1;
      if (scans > MIN_SCANS) await sleep(100);
    }
    expect(await ended).toMatch(end);
    expect(scans).toBeGreaterThan(MIN_SCANS);
    expect(await sh(neighbour, 'exit 7')).toMatchObject({ exitCode: 7 });
    expect(process.memoryUsage().rss - memoryBefore).toBeLessThan(0.2 * GIB);
    expect(await thingsOf(session, 'command')).toEqual([]);
    expect(processesWith('98764')).toEqual([]);
    await workspace.clear();
  });
});

/** Processes of this computer with a word in their arguments. Those of its containers are among them. */
function processesWith(word: string): string[] {
  return readdirSync('/proc').filter((pid) => {
    const file = `/proc/${pid}/cmdline`;
    try {
      return /^\d+$/.test(pid) && existsSync(file) && readFileSync(file, 'latin1').split('\0').includes(word);
    } catch {
      return false;
    }
  });
}
