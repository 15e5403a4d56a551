/**
 * `reelhost completion SHELL`: prints a script that completes commands, flags and their values. It is made from the
 * declarations of the commands, so it never lacks one. zsh reads the script of bash.
 */
import type { Command, Option } from 'commander';
import { EXECUTOR_NAMES } from '../config/handover.js';
import { PRESETS } from '../config/presets.js';

/** Programs with a command line of their own, and the words that follow. */
const PROGRAMS: Readonly<Record<string, readonly string[]>> = {
  broker: [],
  bridge: [],
  executor: EXECUTOR_NAMES,
  argv: ['check'],
  runtime: ['build', 'show', 'remove'],
  conformance: [],
};

/** What may follow after some words of a command line, such as "device init". */
interface Place {
  readonly path: string;
  readonly commands: ReadonlyMap<string, string>;
  readonly options: readonly Option[];
}

/** The shells that we know. */
export type Shell = 'bash' | 'zsh' | 'fish';

/** The script for one of them. */
export function completionScript(shell: Shell, program: Command): string {
  const places = placesOf(program, '');
  switch (shell) {
    case 'bash':
      return forBash(places);
    case 'zsh':
      return `autoload -U +X compinit bashcompinit\n(( \${+_comps} )) || compinit\nbashcompinit\n${forBash(places)}`;
    case 'fish':
      return forFish(places);
  }
}

function placesOf(command: Command, path: string): Place[] {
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
    ...below.flatMap((child) => placesOf(child, `${path} ${child.name()}`.trim())),
    ...(path === '' ? Object.entries(PROGRAMS).map(([name, words]) => placeOfProgram(name, words)) : []),
  ];
}

function placeOfProgram(path: string, words: readonly string[]): Place {
  return { path, commands: new Map(words.map((word) => [word, ''])), options: [] };
}

/**
 * An empty answer lets the shell offer files. After "--" follow the words of another program. The names of the variables
 * mean nothing to zsh, unlike "path" and "words".
 */
function forBash(places: readonly Place[]): string {
  const arms = places.flatMap(({ path, options }) =>
    options
      .filter(({ required }) => required)
      .flatMap(({ long, short, argChoices = [] }) =>
        [long, short].flatMap((flag) => (flag === undefined ? [] : [{ line: `"${path} ${flag}"`, argChoices }])),
      ),
  );
  const free = arms.filter(({ argChoices }) => argChoices.length === 0);
  const chosen = arms.filter(({ argChoices }) => argChoices.length > 0);
  const below = places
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
${places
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

function forFish(places: readonly Place[]): string {
  const lines = places.flatMap(({ path, commands, options }) => {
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
