/** Real probes on a slow host: a script holds one of them while the test advances the clock. */
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemProgram } from '@reelhost/daemon/platform/system-folders';
import { requires, until } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { Sandbox } from '../sandbox/sandbox.js';
import { makeSandbox, selectionParts } from '../sandbox/sandbox.test-kit.js';
import type { SelectionParts } from '../sandbox/select.js';
import { selfTest } from '../sandbox/self-test.js';
import { probeCapabilities } from './capabilities.js';
import { unwrap } from './wrapper.js';

const IN_TIME_MS = 90_000;
const LIMIT_MS = 120_000;
let folder: string;
let parts: SelectionParts;

/** A script that starts `program`, but waits for `go` first if its arguments match the shell pattern. */
function holding(name: string, pattern: string, program: string | undefined): string {
  const hold = `: >${folder}/held; until [ -e ${folder}/go ]; do /bin/sleep 0.05; done`;
  const path = join(folder, 'bin', name);
  writeFileSync(path, `#!/bin/sh\ncase "$*" in ${pattern}) ${hold};; esac\nexec ${program} "$@"\n`, { mode: 0o700 });
  return path;
}

function bubblewrapHolding(pattern: string): Promise<Sandbox> {
  holding('bwrap', pattern, systemProgram('bwrap'));
  return makeSandbox('bubblewrap', parts);
}

async function heldFor<T>(ms: number, probe: Promise<T>): Promise<T> {
  await until(() => existsSync(join(folder, 'held')));
  vi.advanceTimersByTime(ms);
  writeFileSync(join(folder, 'go'), '');
  return probe;
}

describe.runIf(requires('bubblewrap'))('on a slow host', () => {
  beforeEach(async () => {
    folder = mkdtempSync(join(tmpdir(), 'reelhost-slow-'));
    mkdirSync(join(folder, 'bin'));
    parts = await selectionParts(folder);
    vi.stubEnv('REELHOST_SANDBOX_PATH', join(folder, 'bin'));
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'], shouldAdvanceTime: true });
  });

  afterEach(() => {
    vi.useRealTimers();
    vi.unstubAllEnvs();
    rmSync(folder, { recursive: true, force: true });
  });

  it.each([
    ['passes within two minutes', '*out.wav', IN_TIME_MS, { holds: true, network: 'closed' }],
    [
      'says that it timed out',
      '*stolen.wav',
      LIMIT_MS,
      { holds: false, reason: 'its self-test timed out after 120 s' },
    ],
    ['takes no timeout for a closed network', '*tcp:*', LIMIT_MS, { holds: true, network: 'open', timedOut: true }],
  ])('the self-test %s', async (_name, pattern, ms, result) => {
    expect(await heldFor(ms, selfTest(await bubblewrapHolding(pattern), parts))).toEqual(result);
  });

  it('a mechanism keeps the options that its --help lists', async () => {
    const command = { program: parts.ffmpeg, argv: [], sessionDir: folder, environment: {} };
    const slow = await heldFor(IN_TIME_MS, bubblewrapHolding('--help'));
    const fast = await makeSandbox('bubblewrap', parts);
    expect(slow.wrap(command)).toEqual(fast.wrap(command));
  });

  it("ffmpeg's lists are read", async () => {
    const gpu = { for: 'off', device: undefined } as const;
    const sandbox = await bubblewrapHolding('*-nostdin*');
    const found = await heldFor(IN_TIME_MS, probeCapabilities({ ...parts, sandbox, folder, gpu }));
    expect(found.encoders).toContain('libx264');
    expect(found.decoders).toContain('h264');
    expect(found.filters).toContain('scale');
  });

  it('the program behind a shim is found', async () => {
    const shim = join(folder, 'ffmpeg');
    writeFileSync(shim, `#!/bin/sh\nexec ${holding('mise', '*', parts.ffmpeg)} "$@"\n`, { mode: 0o700 });
    const found = await heldFor(IN_TIME_MS, unwrap('ffmpeg', shim, {}, parts.nextMarker()));
    expect(found).toMatchObject({ program: parts.ffmpeg });
  });
});
