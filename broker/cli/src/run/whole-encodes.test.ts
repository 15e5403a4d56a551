/** ffmpeg can exit with 0 without having done its work. disk-errors.long.test.ts has the other kinds of encode. */
import { existsSync, writeFileSync } from 'node:fs';
import { requires, signalExecutors, until } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { LONG_WAIT } from '../../tests/chunk-host.js';
import { FaultyEncodes } from '../../tests/faulty-encodes.js';

const host = new FaultyEncodes();
afterAll(() => host.close());

// This wrapper answers a signal as ffmpeg 9 does while it opens its inputs, or else works on after it.
const SIGNALLED = `#!/bin/sh
for last; do :; done
case "$last" in early.wav) trap 'exit 0' TERM ;; late.wav) trap 'signalled=1' TERM ;; *) exec '${host.path('ffmpeg')}' "$@" ;; esac
if [ -e "${host.dir}/$last.first" ]; then : > "${host.dir}/$last.second"; else
  : > "${host.dir}/$last.first"
  until [ "$signalled" ]; do sleep 0.1; done
fi
exec ffmpeg "$@"
`;

beforeAll(() => {
  host.keepLedger();
  writeFileSync(host.path('signalled'), SIGNALLED, { mode: 0o755 });
  host.env['REELHOST_FFMPEG'] = host.path('signalled');
});

describe.runIf(requires('faulty-disk', 'system-ffmpeg'))('on a failing disk', { timeout: LONG_WAIT.timeoutMs }, () => {
  const COPY = '-- -i disk/in.mkv -c copy';
  beforeAll(() => host.mount(), LONG_WAIT.timeoutMs);

  it('fails at a read error and replaces nothing, unless the user allows damage', async () => {
    const fault = { call: 'read', nth: 20, lasting: true };
    const message = expect.stringMatching(/^cannot read disk\/in.mkv: Input\/output error .*--allow-damaged/);
    expect(await host.run(COPY, fault)).toMatchObject({ code: 4, error: { type: 'disk_unavailable', message } });
    expect(host.isReplaced).toBe(false);
    expect(await host.run(`--allow-damaged ${COPY}`, fault)).toMatchObject({
      code: 0,
      notices: expect.arrayContaining([expect.objectContaining({ code: 'input_damaged' })]),
    });
    expect(host.isReplaced).toBe(true);
  });

  it('fails if the end of the output cannot be written, whatever the user allows', async () => {
    const end = await host.run(`--allow-damaged ${COPY} -t 0.5`, { call: 'write', nth: 2, lasting: true });
    const message = expect.stringContaining('cannot write disk/out.mp4: Input/output error');
    expect(end).toMatchObject({ code: 4, error: { type: 'disk_unavailable', message } });
    expect(host.isReplaced).toBe(false);
  });
});

it.runIf(requires('linux', 'system-ffmpeg'))(
  'repeats an ffmpeg that a shutdown ends before any progress, but not one that finishes in its grace',
  async () => {
    const ids: string[] = [];
    for (const name of ['early.wav', 'late.wav']) {
      ids.push((await host.reelhost(`run --detach -- -f lavfi -i sine=d=0.1 ${name}`)).out);
      await until(() => existsSync(host.path(`${name}.first`)), LONG_WAIT);
    }
    signalExecutors(host.path('h/state'));
    expect(await host.reelhost('wait', ...ids)).toMatchObject({ code: 0 });
    const names = ['early.wav', 'early.wav.second', 'late.wav', 'late.wav.second'];
    expect(names.map((name) => existsSync(host.path(name)))).toEqual([true, true, true, false]);
  },
  LONG_WAIT.timeoutMs,
);
