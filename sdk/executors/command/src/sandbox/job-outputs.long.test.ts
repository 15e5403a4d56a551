/** Where a sandboxed job's files go, and what it says about those that it drops. */
import { requires } from '@reelhost/fixtures/harness';
import { describe, expect, test } from 'vitest';
import { makeDesk, sh } from './task.test-kit.js';

const isUsable = requires('bubblewrap');
const SLOW = { timeout: 120_000 };

describe.runIf(isUsable)('files in the home', SLOW, () => {
  test.each([{}, { out: 'a' }])('are named once each in a warning, with %j', async (more) => {
    const desk = await makeDesk();
    const script = 'mkdir -p ~/new/deep; cp "$1" ~/new/deep; cp "$1" ~/in/copy; cp "$1" ~/top';
    const args = { file: desk.write('in/zips/a.zip'), ...more };
    const { result } = await desk.run(sh(script, '{file}'), { args });
    expect(result.warnings).toEqual([expect.stringContaining('not kept: ~/in/copy, ~/new, ~/top; ')]);
  });

  test('do not count if they are settings, empty folders or granted', async () => {
    const desk = await makeDesk();
    desk.write('models/a/b');
    const script = 'mkdir -p ~/.cache/a ~/Downloads/none; : >~/.cache/a/b; : >~/.history';
    const { result } = await desk.run(sh(script), { sandbox: { read: [desk.path('models')] } });
    expect(result).toEqual({ exitCode: 0, stdout: '', stderr: '' });
  });
});
