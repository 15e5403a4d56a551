/**
 * Reads which files a playlist names: HLS (RFC 8216), a DASH manifest (ISO/IEC 23009-1) or a concat list. The playlist
 * may have been edited by anybody, so malformed text only gives fewer entries, and the time is bounded for any input.
 */

export interface PlaylistEntries {
  /** The references as the playlist has them, with the templates of DASH filled in. */
  readonly entries: readonly string[];
  /** Whether the entries are the parts of a stream. They are whole recordings or playlists in other kinds of list. */
  readonly isStream: boolean;
}

type Attributes = Readonly<Record<string, string>>;

/** The `SegmentTemplate` that applies to a representation, with the `S` elements of its timeline. */
interface Template {
  readonly attributes: Attributes;
  readonly timeline: Attributes[];
}

/** Limits the segments of a manifest, because one number in it can stand for any count. */
const MAX_SEGMENTS = 1_000_000;
const MAX_FILLED_CHARS = 64 * 2 ** 20;
const MAX_TEMPLATE_CHARS = 1_024;
const TAG = /<(\/?\w+)\b([^<>]*)>([^<]*)/g;
const ATTRIBUTE = /\s(\w+)="([^"]*)"/g;
const FIELD = /\$(?:(RepresentationID|Number|Bandwidth|Time)(?:%0(\d\d?)d)?)?\$/g;
const ENTITIES: Attributes = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

export function entriesOf(content: string): PlaylistEntries {
  // This also removes a byte order mark.
  const text = content.trimStart();
  if (text.startsWith('<')) return { entries: dashEntries(text), isStream: true };
  const lines = text.split(/\r?\n/).filter((line) => line !== '');
  if (text.startsWith('ffconcat')) return { entries: lines.flatMap(concatEntry), isStream: false };
  const entries = lines.flatMap((line) => (line.startsWith('#') ? (/URI="([^"]+)"/.exec(line)?.[1] ?? []) : line));
  return { entries, isStream: text.includes('#EXT-X-TARGETDURATION') };
}

function concatEntry(line: string): string[] {
  if (!line.startsWith('file ')) return [];
  const quoted = line.slice('file '.length).trim();
  return [quoted.replace(/'([^']*)'|\\(.)/g, '$1$2')];
}

function dashEntries(text: string): string[] {
  const entries: string[] = [];
  let filledChars = 0;
  let seconds = 0;
  let representation: Attributes = {};
  let template: Template | undefined;
  for (const [, name, words = '', content = ''] of text.matchAll(TAG)) {
    const pairs = [...words.matchAll(ATTRIBUTE)].map(([, key = '', value = '']) => [key, unescaped(value)]);
    const attributes: Attributes = Object.fromEntries(pairs);
    if (name === 'MPD') seconds = secondsOf(attributes['mediaPresentationDuration'] ?? '');
    else if (name === 'AdaptationSet') template = undefined;
    else if (name === 'Representation') representation = attributes;
    else if (name === 'SegmentTemplate') template = { attributes, timeline: [] };
    else if (name === 'S') template?.timeline.push(attributes);
    else if (name === 'BaseURL') entries.push(unescaped(content));
    else if (name === 'Initialization') entries.push(attributes['sourceURL'] ?? '');
    else if (name === 'SegmentURL') entries.push(attributes['media'] ?? '');
    const hasEnded = name === '/Representation' || (name === 'Representation' && words.endsWith('/'));
    if (!hasEnded || template === undefined) continue;
    for (const entry of filledIn(template, representation, seconds)) {
      filledChars += entry.length;
      if (entries.length >= MAX_SEGMENTS || filledChars > MAX_FILLED_CHARS) return entries;
      entries.push(entry);
    }
  }
  return entries.filter((entry) => entry !== '');
}

function* filledIn(template: Template, { id = '', bandwidth = '' }: Attributes, seconds: number): Generator<string> {
  const { initialization = '', media = '', startNumber = '1' } = template.attributes;
  if (initialization.length + media.length + id.length + bandwidth.length > MAX_TEMPLATE_CHARS) return;
  const fill = (pattern: string, values: Attributes): string =>
    pattern.replace(FIELD, (_, field?: string, width?: string) =>
      field === undefined ? '$' : (values[field] ?? '').padStart(Number(width ?? 0), '0'),
    );
  const fixed = { RepresentationID: id, Bandwidth: bandwidth };
  yield fill(initialization, fixed);
  let number = Number(startNumber);
  for (const time of startTimes(template, seconds)) {
    yield fill(media, { ...fixed, Number: String(number), Time: String(time) });
    number += 1;
  }
}

/** Yields the start of each segment. Without a timeline, segments of one length fill the presentation's `seconds`. */
function* startTimes({ attributes, timeline }: Template, seconds: number): Generator<number> {
  const { duration, timescale = '1' } = attributes;
  const repeats = Math.ceil((seconds * Number(timescale)) / Number(duration)) - 1;
  const runs: readonly Attributes[] = timeline.length > 0 ? timeline : [{ d: duration ?? '', r: String(repeats) }];
  let time = 0;
  for (const { t, d, r } of runs) {
    time = Number(t ?? time);
    for (let left = Math.max(0, Number(r) || 0); left >= 0; left -= 1) {
      yield time;
      time += Number(d);
    }
  }
}

/** Converts a duration such as `PT1H2M3.5S`. */
function secondsOf(duration: string): number {
  const [, hours = 0, minutes = 0, seconds = 0] = /^PT(?:(\d+)H)?(?:(\d+)M)?(?:([\d.]+)S)?$/.exec(duration) ?? [];
  return Number(hours) * 3_600 + Number(minutes) * 60 + Number(seconds);
}

function unescaped(text: string): string {
  return text.replace(/&(amp|lt|gt|quot|apos);/g, (_, name: string) => ENTITIES[name] ?? '');
}
