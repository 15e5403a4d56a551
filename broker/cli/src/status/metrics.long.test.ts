/** The metrics file, with and without a host. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { config, dir, reelhost, Up } from '../../tests/host.js';

/** A line of the text format: a comment, or a name with at most one label and a number. */
const LINE = /^(?:# (?:HELP|TYPE) reelhost_\w+ .+|reelhost_\w+(?:\{\w+="(?:[^"\\]|\\.)*"\})? \d+)$/;

/** The series by name and label. Each may exist once. */
function series(): Map<string, number> {
  const lines = readFileSync(join(dir, 'reelhost.prom'), 'utf8').trimEnd().split('\n');
  expect(lines.filter((line) => !LINE.test(line))).toEqual([]);
  const samples = lines.filter((line) => !line.startsWith('#')).map((line) => line.split(/ (?=\d+$)/));
  expect(new Set(samples.map(([name]) => name)).size).toBe(samples.length);
  return new Map(samples.map(([name = '', value]) => [name, Number(value)]));
}

describe('metrics write', () => {
  it('reports that nothing runs, in a file that the collector may read', () => {
    expect(reelhost('metrics', 'write', 'reelhost.prom')).toMatchObject({ code: 0, out: '' });
    expect(series().get('reelhost_running')).toBe(0);
    expect(statSync(join(dir, 'reelhost.prom')).mode & 0o777).toBe(0o644);
    expect(readdirSync(dir).filter((name) => name.startsWith('reelhost.prom'))).toEqual(['reelhost.prom']);
  });

  it('has the values of an idle host', async () => {
    config('');
    await new Up().event('broker.ready');
    reelhost('metrics', 'write', 'reelhost.prom', '--state-dir', join(dir, 'state'));
    const found = series();
    expect(found.get('reelhost_running')).toBe(1);
    expect(found.get('reelhost_jobs{state="completed"}')).toBe(0);
    expect(found.get('reelhost_part_restarts_total{part="broker"}')).toBe(0);
    expect(found.get('reelhost_disk_free_bytes')).toBeGreaterThan(0);
  });

  it('names the path that cannot be written', () => {
    const { code, err } = reelhost('metrics', 'write', '/no/such/folder/reelhost.prom');
    expect({ code, err }).toEqual({ code: 1, err: expect.stringContaining('cannot write /no/such/folder') });
  });
});
