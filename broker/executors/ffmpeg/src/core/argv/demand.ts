/**
 * Adds up the threads, files and other resources that one argv requests in its options, encoder parameters and
 * filtergraphs, because many small requests can make an excessive total. This file limits only the numbers that the
 * argv states. The sandbox limits processes, memory and disk use.
 */
import { parameterKey } from '@reelhost/media/internal';
import type { Problem } from './verdict.js';

/** The limits on the totals of one argv. Each key is the rule under which an argv above that limit is refused. */
export const LIMITS = {
  /**
   * The total number of threads that options and encoder parameters may request. For comparison, ffmpeg advises against
   * more than 16 for one encoder or decoder.
   */
  'demand.threads': 256,
  /**
   * The maximum number of inputs and media-opening filters together. Each takes a file descriptor and, since ffmpeg 7,
   * two threads, and an op has limits for both. A concat list may name more files.
   */
  'demand.inputs': 768,
  'demand.outputs': 64,
  /** The inputs and outputs of filters (pads) that filter options request. */
  'demand.pads': 8_192,
  /** Characters of all filtergraphs, those of scripts included. */
  'demand.graphs': 2_097_152,
} as const;

type Rule = keyof typeof LIMITS;

const NAMES: Readonly<Record<Rule, string>> = {
  'demand.threads': 'threads',
  'demand.inputs': 'inputs',
  'demand.outputs': 'outputs',
  'demand.pads': 'inputs and outputs of filters',
  'demand.graphs': 'characters of filtergraphs',
};

/**
 * Matches the options that set a number of threads, whether of the program, a coder, a filter or an encoder library.
 */
const THREADS = /threads$|^cpucount$/;
/** Parameters of x265 and SVT-AV1 that set threads under another name. */
const POOLS: ReadonlySet<string> = new Set(['pools', 'numa-pools', 'lp']);
/** The filter options that set a number of pads. An entry is `OPTION` for any filter, or `FILTER.OPTION` for one. */
const PADS: ReadonlySet<string> = new Set(
  'inputs outputs nb_inputs concat.n concat.v concat.a interleave.n ainterleave.n select.n aselect.n'.split(' '),
);

/** The running totals of one argv. Each method returns a problem if a total exceeds its limit. */
export class Demand {
  readonly #totals = new Map<Rule, number>();
  #filterThreads = 0;

  /** Counts an input, or a filter that opens media. */
  input(): Problem | undefined {
    return this.#add('demand.inputs', 1);
  }

  /**
   * Counts an output. It also counts the value of -filter_threads again, because each output gets that many threads.
   */
  output(): Problem | undefined {
    return this.#add('demand.outputs', 1) ?? this.#add('demand.threads', this.#filterThreads);
  }

  /** Counts the characters of a filtergraph. */
  graph(text: string): Problem | undefined {
    return this.#add('demand.graphs', text.length);
  }

  /** Counts the threads that a command-line option requests. */
  option(name: string, value: string): Problem | undefined {
    if (THREADS.test(name)) return this.#threads(name, value);
    if (!/(params|opts)$/.test(name)) return undefined;
    for (const piece of value.split(':')) {
      const [key = '', own = ''] = piece.split('=', 2);
      const plain = parameterKey(key);
      const problem = THREADS.test(plain) || POOLS.has(plain) ? this.#threads(plain, own) : undefined;
      if (problem !== undefined) return problem;
    }
    return undefined;
  }

  /** Counts the threads or pads that a filter option requests. */
  filterOption(filter: string, name: string, value: string): Problem | undefined {
    if (THREADS.test(name)) return this.#threads(name, value);
    if (!PADS.has(name) && !PADS.has(`${filter}.${name}`)) return undefined;
    const count = plainNumber(value);
    return count === undefined ? notPlain(name) : this.#add('demand.pads', count);
  }

  #threads(name: string, value: string): Problem | undefined {
    // Split the value, because x265's `pools` lists a thread count for each processor. Entries without a number, such
    // as "+" (all cores), "-" (none) and "*" (all remaining processors), count as 0.
    const counts = value.split(',').map((one) => (/^(auto|none|[-+*]|)$/.test(one.trim()) ? 0 : plainNumber(one)));
    let sum = 0;
    for (const count of counts) {
      if (count === undefined) return notPlain(name);
      sum += count;
    }
    if (name === 'filter_threads') this.#filterThreads = sum;
    return this.#add('demand.threads', sum);
  }

  #add(rule: Rule, count: number): Problem | undefined {
    const sum = (this.#totals.get(rule) ?? 0) + count;
    this.#totals.set(rule, sum);
    if (sum <= LIMITS[rule]) return undefined;
    return { rule, message: `an argv may ask for ${LIMITS[rule]} ${NAMES[rule]} in all; use fewer, or split the work` };
  }
}

/**
 * Parses plain digits. ffmpeg also accepts expressions (`9*9999`, `max`), but those cannot be compared with a limit.
 */
function plainNumber(text: string): number | undefined {
  return /^\s*\d{1,9}\s*$/.test(text) ? Number(text) : undefined;
}

function notPlain(name: string): Problem {
  return { rule: 'value.type', message: `"${name}" takes a plain number here, such as 4` };
}
