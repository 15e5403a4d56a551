/** Replaces an ffmpeg command's local paths with names in a session, and lists the encoders and filters it needs. */
import { readdirSync, statSync } from 'node:fs';
import { extname, join, resolve } from 'node:path';
import { FILE_OPTIONS, mapArguments, parseGraph } from '@reelhost/media/filtergraph';
import { Refused } from '../errors.js';
import { encodersOf } from '../session/needs.js';

/** Options without a value. Most also exist with `no` in front. */
const SWITCHES = new Set(
  `accurate_seek an auto_conversion_filters autorotate autoscale benchmark benchmark_all bitexact copy_unknown copyinkf copyts
  debug_ts display_hflip display_vflip dn find_stream_info fix_sub_duration fix_sub_duration_heartbeat force_fps hide_banner
  ignore_unknown n psnr re recast_media report shortest sn start_at_zero stats stdin vn vstats xerror y`.split(/\s+/),
);
const GRAPH = /^-(?:vf|af|lavfi|filter_complex|filter)(?::|$)/;
/** These options are refused, because their files would be missing on the runner, or would stay there. */
const USES_OTHER_FILES =
  /^(?:\/|(?:pass|passlogfile|attach|filter_script|filter_complex_script|vstats_file|progress|pattern_type)$)/;
const MANY_FILES = ['concat', 'hls', 'dash', 'segment', 'ssegment', 'stream_segment', 'tee'];
const NO_FILE = /^(?:-$|\/dev\/(?!shm\/)|(?:pipe|fd|concat|subfile):|[a-z]{2,10}:\/\/)/;
const LIST_OR_PATTERN = /\.(?:m3u8|mpd|ffconcat)$|%\d{0,2}d[^/]{0,255}\.(?:png|jpe?g|bmp|tiff?|webp|exr|dpx|p[gp]m)$/i;
/** Filters that use a file even if the command names none. */
const IMPLICIT_FILES = ['vidstabdetect', 'vidstabtransform'];
/** Filters whose first unnamed value is not a file, unlike that of the other filters that use files. */
const FILE_IS_NOT_FIRST = ['curves', 'selectivecolor', 'showcqt', 'metadata', 'ametadata'];
/** The maximum number of names that the gateway accepts in one list of `requires`. */
const MAX_REQUIRED = 64;

function refuse(what: string): never {
  throw new Refused(`${what} cannot go to the fleet, which takes plain files; run this command locally`);
}

/** Assigns each local file of a command a name in the session, such as `in0.mov` or `out0.mp4`. */
export class SessionNames {
  /** The absolute local paths, by their names in the session. */
  readonly inputs = new Map<string, string>();
  readonly outputs = new Map<string, string>();

  constructor(private readonly cwd = '.') {}

  /** @throws Refused */
  input(typed: string): string {
    const path = this.#pathOf(typed);
    if (statSync(path, { throwIfNoEntry: false })?.isFile() !== true) throw new Refused(`there is no file ${typed}`);
    return nameIn(this.inputs, 'in', path);
  }

  /** @throws Refused */
  output(typed: string): string {
    return nameIn(this.outputs, 'out', this.#pathOf(typed));
  }

  /**
   * Replaces the paths in a filtergraph (subtitles, fonts, LUTs and statistics files) with their names in the session.
   * @throws Refused
   */
  graph(text: string): string {
    for (const name of filtersIn(text)) if (IMPLICIT_FILES.includes(name)) refuse(`the filter ${name}`);
    return mapArguments(text, (filter, { key, value }, position) => {
      const uses = FILE_OPTIONS[filter] ?? {};
      const first = position === 0 && !FILE_IS_NOT_FIRST.includes(filter) ? Object.values(uses)[0] : undefined;
      const use = key === undefined ? first : uses[key];
      if (use === 'read' || use === 'read-media') return this.input(value);
      if (use === 'read-directory') return this.#folder(value);
      return use === 'write' || use === 'write-or-stdout' ? this.output(value) : value;
    });
  }

  /**
   * Rewrites a command to use the session's names. It adds `-y`, because a retry finds a partial output.
   * @throws Refused
   */
  command(argv: readonly string[]): string[] {
    const renamed = ['-y'];
    let format = '';
    for (let at = 0; at < argv.length; at += 1) {
      const [word = '', value = ''] = [argv[at], argv[at + 1]];
      const [name = ''] = word.slice(1).split(':');
      if (!word.startsWith('-') || word === '-') {
        renamed.push(format === 'null' ? '-' : this.output(word));
        format = '';
      } else if (SWITCHES.has(name.replace(/^no/, ''))) renamed.push(word);
      else {
        renamed.push(word, this.#value(word, value, format));
        format = { '-f': value, '-i': '' }[word] ?? format;
        at += 1;
      }
    }
    return renamed.filter((word) => word !== '-n');
  }

  #value(option: string, value: string, format: string): string {
    const [name = ''] = option.slice(1).split(':');
    if (USES_OTHER_FILES.test(name) || (name === 'f' && MANY_FILES.includes(value))) refuse(`${option} ${value}`);
    if (name === 'i' && format !== 'lavfi') return this.input(value);
    return name === 'i' || GRAPH.test(option) ? this.graph(value) : value;
  }

  #pathOf(typed: string): string {
    // The message leaves out the name, because a URL may hold a password.
    if (NO_FILE.test(typed)) refuse('a pipe, device or URL');
    if (LIST_OR_PATTERN.test(typed)) refuse(`the playlist or sequence ${typed}`);
    return resolve(this.cwd, typed.replace(/^file:/, ''));
  }

  #folder(typed: string): string {
    const [path, name] = [this.#pathOf(typed), `fonts${this.inputs.size}`];
    const fonts = readdirSync(path).filter((file) => /\.(?:[ot]t[fc]|woff2?|pf[ab])$/i.test(file));
    for (const font of fonts) this.inputs.set(`${name}/${this.inputs.size}${extname(font)}`, join(path, font));
    if (fonts.length === 0) throw new Refused(`there is no font in ${typed}`);
    return name;
  }
}

function nameIn(files: Map<string, string>, prefix: string, path: string): string {
  const known = [...files].find(([, other]) => other === path)?.[0];
  const name = known ?? `${prefix}${files.size}${/\.\w{1,16}$/.exec(path)?.[0] ?? ''}`;
  files.set(name, path);
  return name;
}

function filtersIn(text: string): string[] {
  const graph = parseGraph(text);
  return graph.ok ? graph.filters.map(({ name }) => name) : [];
}

/** The `requires` of a job that runs this command. */
export function requirementsOf(argv: readonly string[]): Record<string, string[]> {
  const { libraries, onGpu } = encodersOf(argv);
  const filters = argv.filter((_word, at) => GRAPH.test(argv[at - 1] ?? '')).flatMap(filtersIn);
  const lists = Object.entries({ encoders: libraries, hardwareEncoders: onGpu, filters });
  return Object.fromEntries(
    lists
      .filter(([, names]) => names.length > 0)
      .map(([list, names]) => [list, [...new Set(names)].slice(0, MAX_REQUIRED)]),
  );
}
