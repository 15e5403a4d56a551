/**
 * Bundles the agent's source and our modules that it imports into one text, because the container has none of our
 * files.
 */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { builtFile } from '@reelhost/session-ops/built-file';
import { type KeptSource, keepSource } from '@reelhost/session-ops/kept-code';

const { resolve } = createRequire(import.meta.url);
/** Code that makes a script ignore SIGUSR1, on which Node would otherwise open its debugger. */
const NO_DEBUGGER = "process.on('SIGUSR1', () => {});";
const SCRIPTS: Record<'agent' | 'deleted-files', KeptSource> = {
  agent: keepSource(() => inlined(fileURLToPath(builtFile('./agent.js', import.meta.url)))),
  'deleted-files': keepSource(() => inlined(fileURLToPath(builtFile('./deleted-files.js', import.meta.url)))),
};

/** The command that runs a module of this folder in a container. It needs only Node. */
export function agentCommand(module: keyof typeof SCRIPTS): string[] {
  const source = SCRIPTS[module]();
  return ['node', '--max-old-space-size=64', '--input-type=module', '-e', NO_DEBUGGER + source];
}

/** Returns a module's source, with its imports of our own modules inlined as data URLs. */
function inlined(file: string): string {
  return readFileSync(file, 'utf8').replace(
    /(from )'(\.[^']+|@reelhost\/[^']+)'/g,
    (_all, from: string, name: string) => {
      const imported = name.startsWith('.') ? join(dirname(file), name) : resolve(name);
      return `${from}'data:text/javascript;base64,${Buffer.from(inlined(imported)).toString('base64')}'`;
    },
  );
}
