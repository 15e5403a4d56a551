import { expect, it, vi } from 'vitest';
import { ProgressLine } from './progress-line.js';

vi.mock('./terminal.js', async (original) => ({ ...(await original<object>()), canRedraw: () => true }));

it.each([
  ['still running', /still running +Ctrl-C: do not wait$/],
  ['a detail that leaves too little room', /little room$/],
])('on 80 columns the hint after %j is whole or absent', (detail, end) => {
  const write = vi.fn();
  const stderr = vi.spyOn(process, 'stderr', 'get').mockReturnValue({ columns: 80, write } as never);
  new ProgressLine('1 job', 'Ctrl-C: do not wait', ': ').show(undefined, detail);
  stderr.mockRestore();
  const line = write.mock.calls[0][0].slice('\r'.length, -'\u001b[K'.length);
  expect(line).toMatch(end);
  expect(line.length).toBeLessThan(80);
});

it.each([
  [{ pace: { time: 3_725.5, speed: 0.256 } }, '1:02:05.5 written   0.26x'],
  [{ outage: { gateway: 'https://gateway.example', why: 'refused' } }, 'waiting for the gateway'],
])('shows the fields %j instead of the figures in the detail text', (fields, shown) => {
  const write = vi.fn();
  const stderr = vi.spyOn(process, 'stderr', 'get').mockReturnValue({ columns: 80, write } as never);
  new ProgressLine('film', '').show(undefined, 'speed 9x', 'ffmpeg', fields);
  stderr.mockRestore();
  expect(write.mock.calls[0][0]).toContain(shown);
});
