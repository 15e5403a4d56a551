import { expect, it } from 'vitest';
import { type CommandFacts, commandProblem, SpaceHints } from './command-verdict.js';

const ended: CommandFacts = {
  exitCode: 1,
  ranOutOfMemory: false,
  saysNoSpace: false,
  saysNoSharedMemory: false,
  freeBytes: 2 ** 20,
  freeFiles: 100,
};

it.each<[string, Partial<CommandFacts>, string | undefined]>([
  ['an error of its own', {}, undefined],
  ['success, though a child ran out of memory', { exitCode: 0, ranOutOfMemory: true }, undefined],
  ['success that filled the workspace', { exitCode: 0, freeBytes: 0 }, undefined],
  ['too little memory', { exitCode: 137, ranOutOfMemory: true }, 'memory'],
  ['too little memory, and a full workspace', { ranOutOfMemory: true, freeBytes: 0 }, 'memory'],
  ['a full /dev/shm', { saysNoSpace: true, saysNoSharedMemory: true }, 'shared_memory'],
  ['a page of shared memory that could not be had', { exitCode: 135 }, 'shared_memory'],
  ['a full workspace', { freeBytes: 0 }, 'workspace'],
  ['too many files', { freeFiles: 0 }, 'workspace'],
  ['a full disk that was tidied up', { saysNoSpace: true }, 'workspace_or_tmp'],
  ['a file at its limit', { exitCode: 153 }, 'workspace_or_tmp'],
])('%s', (_name, facts, reason) => {
  expect(commandProblem({ ...ended, ...facts })?.reason).toBe(reason);
});

const COMPILER = `src/save.ts(3,1): error TS2304: Cannot find name 'retry'.
3   if (error.code === 'ENOSPC' || signal === 'SIGBUS') retry('Bus error', 'save: No space left on device');`;

it.each<[string, readonly string[], boolean, boolean]>([
  ['words of Node', ['Error: ENOSPC: no space left on device, write'], true, false],
  ['words of Rust', ['Os { code: 28, kind: StorageFull, message: "No space left on device" }'], true, false],
  ['words of a shell tool, cut in two', ['dd: error: No space left', ' on device'], true, false],
  [
    'words of a browser',
    ['Creating shared memory in /dev/shm/.org.x failed: No space left on device (28)'],
    true,
    true,
  ],
  ['a bus error', ['sh: line 1: 12 Bus error'], false, true],
  ['too many file watchers', ['ENOSPC: System limit for number of file watchers reached'], false, false],
  ["a compiler that shows the project's own text", [COMPILER], false, false],
  ['an ordinary log', ['Rendered 12/60'], false, false],
])('%s', (_name, output, noSpace, noSharedMemory) => {
  const hints = new SpaceHints();
  for (const text of output) hints.add(text);
  expect([hints.saysNoSpace, hints.saysNoSharedMemory]).toEqual([noSpace, noSharedMemory]);
});
