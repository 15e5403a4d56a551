/**
 * Reads ffprobe's description of a file, and decides whether two files are equivalent for a program that relies on it.
 */
import { OpFailed } from '../errors.js';
import type { Json } from '../gateway/gateway-api.js';

/** One stream, with ffprobe's own names and values. Numbers that ffprobe prints as strings stay strings. */
export interface ProbeStream {
  readonly codec_type?: 'video' | 'audio' | 'subtitle' | 'data' | 'attachment';
  readonly codec_name?: string;
  readonly width?: number;
  readonly height?: number;
  readonly pix_fmt?: string;
  readonly r_frame_rate?: string;
  readonly sample_rate?: string;
  readonly channels?: number;
  readonly duration?: string;
  readonly [name: string]: unknown;
}

/** The probe result of a file. `durationSec` is NaN for pictures. */
export interface Probe {
  readonly durationSec: number;
  readonly streams: readonly ProbeStream[];
  readonly format: Json;
}

/** Reads the output of `ffprobe -of json -show_format -show_streams`. @throws OpFailed if a runner sends something else */
export function readProbe({ stdout }: Json): Probe {
  const { format, streams } = parsed(String(stdout));
  if (typeof format !== 'object' || format === null || !Array.isArray(streams) || !streams.every(isObject)) {
    throw new OpFailed('ffprobe', 'bad_answer', 'the runner sent no output of ffprobe');
  }
  const { duration } = format as Json;
  return { durationSec: Number(duration ?? Number.NaN), streams, format: format as Json };
}

function parsed(text: string): Json {
  try {
    return JSON.parse(text) ?? {};
  } catch {
    return {};
  }
}

function isObject(value: unknown): boolean {
  return typeof value === 'object' && value !== null;
}

const FACTS = ['codec_type', 'codec_name', 'width', 'height', 'pix_fmt', 'r_frame_rate', 'sample_rate', 'channels'];
/** The tolerance for comparing durations, because encoders of different versions may round them differently. */
const SAME_DURATION_SEC = 0.1;

/** Compares two probe results, ignoring sizes, bit rates and encoder names, which may differ between runners. */
export function sameMedia(a: Probe, b: Probe): boolean {
  const facts = ({ streams }: Probe): string => JSON.stringify(streams.map((each) => FACTS.map((name) => each[name])));
  const sameLength = Number.isNaN(a.durationSec) || Math.abs(a.durationSec - b.durationSec) <= SAME_DURATION_SEC;
  return sameLength && facts(a) === facts(b);
}
