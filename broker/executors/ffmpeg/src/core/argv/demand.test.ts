import { describe, expect, it } from 'vitest';
import { checkArgv } from './check.js';
import { LIMITS } from './demand.js';
import { memorySession } from './memory-session.test-kit.js';

const INPUT = ['-i', 'in.mp4'];
const times = (count: number, words: (at: number) => string[]): string[] =>
  Array.from({ length: count }, (_, at) => words(at)).flat();
const graph = (text: string): string[] => [...INPUT, '-filter_complex', text, 'out.mp4'];

function ruleFor(argv: readonly string[]): string {
  const verdict = checkArgv({ tool: 'ffmpeg', argv, files: memorySession({ 'in.mp4': '\0\0' }), version: '7.1' });
  return verdict.verdict === 'deny' ? verdict.rule : 'allowed';
}

describe('the resource limits of an argv', () => {
  it.each([
    ['threads of a decoder', 'demand.threads', ['-threads', '100000', ...INPUT, 'out.mp4']],
    ['threads of all filters', 'demand.threads', ['-filter_threads', '100000', ...INPUT, 'out.mp4']],
    ['threads of complex graphs', 'demand.threads', ['-filter_complex_threads', '100000', ...INPUT, 'out.mp4']],
    ['a false number of processors', 'demand.threads', ['-cpucount', '100000', ...INPUT, 'out.mp4']],
    ['threads of x264', 'demand.threads', [...INPUT, '-x264-params', 'threads=128:lookahead_threads=129', 'out.mp4']],
    ['threads of x265, with dashes', 'demand.threads', [...INPUT, '-x265-params', '--numa_pools=400', 'out.mp4']],
    ['threads of x265', 'demand.threads', [...INPUT, '-x265-params', 'pools=200,200', 'out.mp4']],
    ['threads of SVT-AV1', 'demand.threads', [...INPUT, '-svtav1-params', 'lp=9999', 'out.mp4']],
    ['threads of libaom', 'demand.threads', [...INPUT, '-aom-params', 'threads=9999', 'out.mp4']],
    ['threads of a movie', 'demand.threads', graph('movie=in.mp4:dec_threads=9999')],
    [
      'a few threads for each of many inputs',
      'demand.threads',
      [...times(100, () => ['-threads', '8', ...INPUT]), 'out.mp4'],
    ],
    [
      'filter threads for each of many outputs',
      'demand.threads',
      ['-filter_threads', '32', ...INPUT, ...times(32, (at) => [`${at}.mp4`])],
    ],
    ['many inputs', 'demand.inputs', [...times(1_000, () => INPUT), 'out.mp4']],
    ['many movies', 'demand.inputs', graph(times(1_000, () => ['movie=in.mp4,nullsink']).join(';'))],
    ['many outputs', 'demand.outputs', [...INPUT, ...times(100, (at) => [`${at}.mp4`])]],
    ['a filter with many outputs', 'demand.pads', graph('split=100000')],
    ['a filter with many inputs', 'demand.pads', graph('concat=n=100000')],
    ['many filters with some outputs', 'demand.pads', graph(times(100, () => ['split=outputs=100']).join(','))],
    ['many long graphs', 'demand.graphs', times(3, () => ['-lavfi', `null${' '.repeat(1e6)}`])],
    ['a number that is an expression', 'value.type', ['-threads', '9*9999', ...INPUT, 'out.mp4']],
    ['a number that is a name', 'value.type', ['-threads', 'max', ...INPUT, 'out.mp4']],
  ])('refuse %s', (_, rule, argv) => {
    expect(ruleFor(argv)).toBe(rule);
  });

  it('allow large legitimate jobs', () => {
    const argv = [
      '-threads',
      '16',
      ...times(LIMITS['demand.inputs'], () => INPUT),
      '-filter_complex',
      'concat=n=128:v=1:a=1,split=8,boxblur=lp=2',
    ];
    const renditions = times(8, (at) => ['-threads', '16', '-x265-params', 'pools=+,-,8:frame-threads=2', `${at}.mp4`]);
    expect(ruleFor([...argv, ...renditions])).toBe('allowed');
    expect(ruleFor(['-threads', 'auto', ...INPUT, '-threads', '0', '-x264-params', 'threads=auto', 'out.mp4'])).toBe(
      'allowed',
    );
  });
});
