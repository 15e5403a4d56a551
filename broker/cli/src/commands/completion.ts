/**
 * Generates the script of `reelhost completion SHELL`, which completes commands, flags and their values. The script is
 * built from the command declarations, so it stays in step with them. zsh uses the bash script.
 */
import type { Command, Option } from 'commander';
import { EXECUTOR_NAMES } from '../config/handover.js';
import { PRESETS } from '../config/presets.js';

/** The commands that parse their own command line, each with its subcommands. */
const PROGRAMS: Readonly<Record<string, readonly string[]>> = {
  broker: [],
  bridge: [],
  executor: EXECUTOR_NAMES,
  argv: ['check'],
  runtime: ['build', 'show', 'remove'],
  conformance: [],
};

/** The completions that are offered after a sequence of command names, such as "device init". */
interface CommandLevel {
  readonly path: string;
  readonly commands: ReadonlyMap<string, string>;
  readonly options: readonly Option[];
}

/** The supported shells. */
export type Shell = 'bash' | 'zsh' | 'fish';

/** Returns the completion script for a shell. */
export function completionScript(shell: Shell, program: Command): string {
  const levels = levelsOf(program, '');
  switch (shell) {
    case 'bash':
      return forBash(levels);
    case 'zsh':
      return `autoload -U +X compinit bashcompinit\n(( \${+_comps} )) || compinit\nbashcompinit\n${forBash(levels)}`;
    case 'fish':
      return forFish(levels);
  }
}

function levelsOf(command: Command, path: string): CommandLevel[] {
  const help = command.createHelp();
  const shown = help.visibleCommands(command).map((child) => [child.name(), child.description()] as const);
  const programs = path === '' ? Object.keys(PROGRAMS).map((name) => [name, ''] as const) : [];
  const values = command.registeredArguments.flatMap(({ argChoices }) => argChoices ?? []);
  const options = help.visibleOptions(command);
  for (const option of options) if (option.long === '--preset') option.argChoices = PRESETS.map(({ name }) => name);
  const below = command.commands.filter((child) => !(child.name() in PROGRAMS));
  return [
    {
      path,
      commands: new Map([...shown, ...programs, ...values.map((value) => [value, ''] as const)]),
      options,
    },
    ...below.flatMap((child) => levelsOf(child, `${path} ${child.name()}`.trim())),
    ...(path === '' ? Object.entries(PROGRAMS).map(([name, words]) => levelOfProgram(name, words)) : []),
  ];
}

function levelOfProgram(path: string, words: readonly string[]): CommandLevel {
  return { path, commands: new Map(words.map((word) => [word, ''])), options: [] };
}

/**
 * Builds the bash script. Where the script suggests no words, the shell completes file names instead. That is always so
 * after "--", because the rest of the line belongs to another program. The script avoids variable names that are
 * special to zsh, such as "path" and "words".
 */
function forBash(levels: readonly CommandLevel[]): string {
  const arms = levels.flatMap(({ path, options }) =>
    options
      .filter(({ required }) => required)
      .flatMap(({ long, short, argChoices = [] }) =>
        [long, short].flatMap((flag) => (flag === undefined ? [] : [{ line: `"${path} ${flag}"`, argChoices }])),
      ),
  );
  const free = arms.filter(({ argChoices }) => argChoices.length === 0);
  const chosen = arms.filter(({ argChoices }) => argChoices.length > 0);
  const below = levels
    .filter(({ path }) => path !== '')
    .map(({ path }) => `"${path.includes(' ') ? path : ` ${path}`}"`);
  return `_reelhost() {
  local place= word offer= at
  for ((at = 1; at < COMP_CWORD; at++)); do
    word=\${COMP_WORDS[at]}
    case "$place $word" in
      *" --") return ;;
      ${below.join(' | ')}) place="\${place:+$place }$word" ;;
    esac
  done
  case "$place \${COMP_WORDS[COMP_CWORD - 1]}" in
    ${free.map(({ line }) => line).join(' | ')}) return ;;
${chosen.map(({ line, argChoices }) => `    ${line}) offer="${argChoices.join(' ')}" ;;\n`).join('')}    *)
      case "$place" in
${levels
  .map(({ path, commands, options }) => {
    const offered = [...commands.keys(), ...options.map(({ long }) => long)];
    return `        "${path}") offer="${offered.join(' ')}" ;;\n`;
  })
  .join('')}      esac ;;
  esac
  COMPREPLY=($(compgen -W "$offer" -- "\${COMP_WORDS[COMP_CWORD]}"))
}
complete -o default -F _reelhost reelhost
`;
}

function forFish(levels: readonly CommandLevel[]): string {
  const lines = levels.flatMap(({ path, commands, options }) => {
    const names = [...commands.keys()].join(' ');
    const seen = path
      .split(' ')
      .filter((word) => word !== '')
      .map((word) => `__fish_seen_subcommand_from ${word}`);
    const notBelow = names === '' ? [] : [`not __fish_seen_subcommand_from ${names}`];
    const isHere = path === '' ? '__fish_use_subcommand' : [...seen, ...notBelow].join('; and ');
    const line = (...words: string[]): string => ['complete -c reelhost', `-n ${quoted(isHere)}`, ...words].join(' ');
    return [
      ...[...commands].map(([name, about]) => line('-f', `-a ${name}`, `-d ${quoted(about)}`)),
      ...options.map(({ long = '', short, required, argChoices, description }) =>
        line(
          `-l ${long.slice(2)}`,
          ...(short === undefined ? [] : [`-s ${short.slice(1)}`]),
          ...(required ? ['-r'] : []),
          ...(argChoices === undefined ? [] : ['-f', `-a ${quoted(argChoices.join(' '))}`]),
          `-d ${quoted(description)}`,
        ),
      ),
    ];
  });
  return `${lines.join('\n')}\n`;
}

function quoted(text: string): string {
  return `'${text.replace(/[\\']/g, '\\$&')}'`;
}
