/**
 * Splits an argv into files and their options exactly as ffmpeg (`split_commandline`) and ffprobe (`parse_options`) do.
 * ffmpeg treats every word that is neither an option nor an option's value as an output file. The splitter therefore
 * refuses an unknown option: without knowing whether it takes a value, it cannot tell which words are files.
 */
import { checkAvOption, refusedAvOption } from './av-options.js';
import { LOCAL_OPTIONS } from './local-policy.js';
import {
  FFMPEG_OPTIONS,
  FFPROBE_OPTIONS,
  isWhitelist,
  type OptionRule,
  REFUSED_OPTIONS,
  WHITELIST_RULE,
} from './option-policy.js';
import { isSpecifier } from './value-types.js';
import { type Denial, denial } from './verdict.js';

/** An option in an argv. `name` has no specifier. The option is at `index`, its value at `index + 1`. */
export type GivenOption = {
  name: string;
  specifier: string;
  value: string | undefined;
  index: number;
  rule: OptionRule | 'av';
};

/** An input or output with the options that belong to it, in order. */
export type GivenFile = { kind: 'input' | 'output'; name: string; index: number; options: GivenOption[] };

/** A split argv. */
export type CommandLine = { global: GivenOption[]; files: GivenFile[]; trailing?: GivenOption[] };

/** The split argv, or the refusal of its first bad word. */
export type SplitResult = { ok: true; line: CommandLine } | { ok: false; denial: Denial };

const refuse = (rule: string, message: string, index: number, argument: string): SplitResult => ({
  ok: false,
  denial: denial({ rule, message }, index, argument),
});

/** Options that print information and exit. */
export const EXIT_OPTIONS: ReadonlySet<string> = new Set(
  '-help ? L h help version buildconf formats muxers demuxers devices codecs decoders encoders bsfs protocols filters pix_fmts layouts sample_fmts dispositions colors hwaccels sources sinks license sections'.split(
    ' ',
  ),
);

/** Splits ffmpeg's argv. */
export function splitFfmpeg(argv: readonly string[], isLocal = false): SplitResult {
  const line: CommandLine = { global: [], files: [] };
  let pending: GivenOption[] = [];
  for (let index = 0; index < argv.length; index++) {
    const word = argv[index] ?? '';
    if (word === '--')
      return refuse(
        'argv.double-dash',
        '"--" is not allowed; write "./-name" for an output that begins with "-"',
        index,
        word,
      );
    if (!word.startsWith('-') || word === '-') {
      line.files.push({ kind: 'output', name: word, index, options: pending });
      pending = [];
      continue;
    }
    if (word === '-i') {
      const name = argv[index + 1];
      if (name === undefined)
        return refuse('argv.value-missing', 'the name of the input is missing after -i', index, word);
      line.files.push({ kind: 'input', name, index: index + 1, options: pending });
      pending = [];
      index++;
      continue;
    }
    const option = readOption(argv, index, FFMPEG_OPTIONS, isLocal);
    if ('verdict' in option) return { ok: false, denial: option };
    if (option.rule !== 'av' && option.rule.global) line.global.push(option);
    else pending.push(option);
    if (option.value !== undefined) index++;
  }
  if (isLocal) return { ok: true, line: { ...line, trailing: pending } };
  const trailing = pending[0];
  if (trailing !== undefined)
    return refuse(
      'option.trailing',
      `ffmpeg ignores -${trailing.name} after the last output; put it before the file it belongs to`,
      trailing.index,
      argv[trailing.index] ?? '',
    );
  return { ok: true, line };
}

/** Splits ffprobe's argv: options are global and order-free, and there is exactly one input. */
export function splitFfprobe(argv: readonly string[]): SplitResult {
  const line: CommandLine = { global: [], files: [] };
  const options: GivenOption[] = [];
  for (let index = 0; index < argv.length; index++) {
    const word = argv[index] ?? '';
    if (word === '--') return refuse('argv.double-dash', '"--" is not allowed; leave it out', index, word);
    const positional = !word.startsWith('-') || word === '-';
    if (positional || word === '-i') {
      const name = positional ? word : argv[index + 1];
      if (name === undefined)
        return refuse('argv.value-missing', 'the name of the input is missing after -i', index, word);
      if (line.files.length > 0)
        return refuse(
          'probe.inputs',
          'ffprobe takes one input; ask for each file in an op of its own',
          positional ? index : index + 1,
          name,
        );
      if (!positional) index++;
      line.files.push({ kind: 'input', name, index, options });
      continue;
    }
    const option = readOption(argv, index, FFPROBE_OPTIONS);
    if ('verdict' in option) return { ok: false, denial: option };
    options.push(option);
    if (option.value !== undefined) index++;
  }
  return { ok: true, line };
}

function readOption(
  argv: readonly string[],
  index: number,
  table: ReadonlyMap<string, OptionRule>,
  isLocal = false,
): GivenOption | Denial {
  const word = argv[index] ?? '';
  const colon = word.indexOf(':');
  const name = colon < 0 ? word.slice(1) : word.slice(1, colon);
  const specifier = colon < 0 ? '' : word.slice(colon + 1);
  if (name.startsWith('/') && !table.has(name))
    return denial(
      {
        rule: 'option.from-file',
        message:
          '"-/option" reads its value from a file, which is allowed for filtergraphs only; write the value itself',
      },
      index,
      word,
    );
  const reason = Object.hasOwn(REFUSED_OPTIONS, name) ? REFUSED_OPTIONS[name] : undefined;
  const localRule = isLocal ? LOCAL_OPTIONS.get(name) : undefined;
  if (reason !== undefined && localRule === undefined)
    return denial({ rule: 'option.refused', message: `-${name} is not allowed: ${reason}` }, index, word);
  if (EXIT_OPTIONS.has(name))
    return denial(
      { rule: 'option.informational', message: `-${name} only prints information and ends; leave it out` },
      index,
      word,
    );
  const rule = isWhitelist(name) ? WHITELIST_RULE : (localRule ?? table.get(name));
  const value = argv[index + 1];
  if (rule !== undefined) {
    if (colon >= 0 && !rule.specifier)
      return denial(
        { rule: 'option.specifier', message: `-${name} takes no stream specifier; write "-${name}" alone` },
        index,
        word,
      );
    if (specifier !== '' && !isSpecifier(specifier))
      return denial(
        {
          rule: 'option.specifier',
          message: `"${specifier}" is not a stream specifier; use one such as v, a:0 or m:language:eng`,
        },
        index,
        word,
      );
    if (rule.arity === 0) return { name, specifier, value: undefined, index, rule };
    if (value === undefined)
      return denial({ rule: 'argv.value-missing', message: `the value of -${name} is missing` }, index, word);
    return { name, specifier, value, index, rule };
  }
  const av = value === undefined ? undefined : checkAvOption(name, value);
  const known = av !== undefined || refusedAvOption(name) !== undefined || checkAvOption(name, '') !== undefined;
  if (!known && /\.[a-z0-9]{2,5}$/i.test(word))
    return denial(
      {
        rule: 'path.dash',
        message: `ffmpeg takes ${word} for an option; if it is a file, write ./${word}`,
      },
      index,
      word,
    );
  if (!known)
    return denial(
      { rule: 'option.unknown', message: `-${name} is not on the list of allowed options; leave it out` },
      index,
      word,
    );
  if (value === undefined)
    return denial({ rule: 'argv.value-missing', message: `the value of -${name} is missing` }, index, word);
  if (specifier !== '' && !isSpecifier(specifier))
    return denial(
      {
        rule: 'option.specifier',
        message: `"${specifier}" is not a stream specifier; use one such as v, a:0 or m:language:eng`,
      },
      index,
      word,
    );
  if (av !== undefined && !av.ok)
    return denial(
      av.problem,
      av.problem.rule === 'option.refused' ? index : index + 1,
      av.problem.rule === 'option.refused' ? word : value,
    );
  return { name, specifier, value, index, rule: 'av' };
}
