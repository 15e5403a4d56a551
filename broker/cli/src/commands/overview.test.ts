import { Command } from 'commander';
import { expect, test } from 'vitest';
import { EXECUTOR_NAMES } from '../config/handover.js';
import { declareAllCommands } from './all-commands.js';
import { CommandMaker } from './command-maker.js';
import { overview } from './overview.js';

test('the overview lists every command once, and every built-in executor', () => {
  const program = new Command('reelhost');
  declareAllCommands(new CommandMaker(program, () => undefined));
  const listed = overview().match(/(?<=^ {2})[a-z]+/gm) ?? [];
  const programs = ['argv', 'bridge', 'broker', 'conformance', 'executor', 'runtime'];
  const declared = new Set([...program.commands.map((command) => command.name()), ...programs]);
  expect([...listed].sort()).toEqual([...declared].sort());
  const executors = /executor NAME .*: (.*)/.exec(overview())?.[1]?.split(', ');
  expect(executors?.sort()).toEqual([...EXECUTOR_NAMES, 'command'].sort());
});

test('the overview fits 80 columns', () => {
  expect(overview().match(/^.{81,}$/gm)).toBeNull();
});
