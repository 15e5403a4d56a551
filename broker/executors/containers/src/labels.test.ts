import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { requires } from '@reelhost/fixtures/harness';
import { afterAll, describe, expect, it } from 'vitest';
import { isFromEarlierBoot, isUseless, LABEL, type Labels, labels, sessionLabels } from './labels.js';

const folder = mkdtempSync(join(tmpdir(), 'reelhost-labels-'));
afterAll(() => rmSync(folder, { recursive: true }));
const open = { id: 'open', dir: join(folder, 'open') };
mkdirSync(open.dir);

const { pid: ended } = spawnSync('true');
const now = Date.now();
const LATER = now + 86_400_000;
/** The same labels from a process that has ended. */
const orphaned = (found: Labels): Labels => ({
  ...found,
  [LABEL.generation]: (found[LABEL.generation] as string).replace(/\/\d+\/\d*$/, `/${ended}/1`),
});
const workspace = sessionLabels('workspace', open, 60);
const command = sessionLabels('command', open, 60);
const elsewhere = { [LABEL.host]: '1:1' };
const otherMachine = { [LABEL.generation]: 'another/pid:[1]/2/3' };

describe('a container or volume', () => {
  it.each<[string, Labels, number, boolean]>([
    ['without our labels stays', { 'com.example': 'x' }, LATER, false],
    ['of an open session stays', workspace, now, false],
    ['of an open session stays when the clock was wrong', workspace, LATER, false],
    ['of an open session stays when its executor was killed', orphaned(workspace), now, false],
    ['of an ended session goes', { ...workspace, [LABEL.folder]: join(folder, 'ended') }, now, true],
    ['of a running command stays', command, now, false],
    ['of a command goes when its executor was killed', orphaned(command), now, true],
    ['of a probe goes when its executor was killed', orphaned(labels('probe', 60)), now, true],
    ['of another host stays', { ...workspace, ...elsewhere }, now, false],
    [
      'of another host stays, though no such process runs here',
      { ...workspace, ...elsewhere, ...otherMachine },
      now,
      false,
    ],
    [
      'of another host goes when nobody can use it any more',
      { ...workspace, ...elsewhere, ...otherMachine },
      LATER,
      true,
    ],
    ['of a host that was removed goes with its executor', orphaned({ ...workspace, ...elsewhere }), now, true],
  ])('%s', (_name, found, at, isGone) => {
    expect(isUseless(found, at)).toBe(isGone);
  });
});

it('a workspace of another user waits for its next executor, though its folder cannot be seen', () => {
  const hidden = join(folder, 'private');
  mkdirSync(hidden, { mode: 0o000 });
  const found = orphaned({ ...workspace, ...elsewhere, [LABEL.folder]: join(hidden, 'sessions/one') });
  const isRoot = process.geteuid?.() === 0;
  if (isRoot) process.seteuid?.(65_534);
  try {
    expect(isUseless(found, now)).toBe(false);
    expect(isUseless(found, LATER)).toBe(true);
  } finally {
    if (isRoot) process.seteuid?.(0);
    // Newer versions of Node cannot remove a folder that they cannot read.
    rmdirSync(hidden);
  }
});

it.runIf(requires('linux')).each([
  [otherMachine, 'exited', true],
  [otherMachine, 'running', false],
  [labels('benchmark', 60), 'exited', false],
  [{ [LABEL.generation]: '//2/3' }, 'exited', false],
])('only a stopped container with another boot id was left by a reboot (%#)', (Labels, State, expected) => {
  expect(isFromEarlierBoot({ Labels, State })).toBe(expected);
});
