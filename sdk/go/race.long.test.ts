/** Runs the tests of the Go SDK against the built broker. `.ci/lint` runs `go vet`. */

import { requires } from '@reelhost/fixtures/harness';
import { describe, expect, it, vi } from 'vitest';
import { GO_TIMEOUT_MS, go, hasGo } from './toolchain.test-kit.js';

/** Lines of `go test -v` and of the conformance suite that report no fault. */
const ROUTINE = /^(=== |\s*--- PASS|\s*ok\s|PASS$|\?\s|\s*$)/;

/** CI keeps only the start of a message, so the names of the failures come first, and the executors' log last. */
function failuresOf(output: string): string {
  const rank = (line: string): number => {
    if (/^\s*(--- FAIL|panic:|WARNING: DATA RACE)/.test(line)) return 0;
    return /^\d{4}\//.test(line) ? 2 : 1;
  };
  const lines = output.split('\n').filter((line) => !ROUTINE.test(line));
  return lines.sort((a, b) => rank(a) - rank(b)).join('\n');
}

describe.runIf(hasGo && requires('program:cc'))('the Go SDK', () => {
  it(
    'passes its own tests with the race detector',
    () => {
      // As a variable, it also reaches the programs that the tests build.
      vi.stubEnv('GOFLAGS', '-race');
      const { status, output } = go('test', '-count=1', '-vet=off', '-timeout=12m', '-v', './...');
      expect(status, failuresOf(output)).toBe(0);
      expect(output.match(/--- SKIP.*/g)).toBeNull();
    },
    GO_TIMEOUT_MS,
  );
});
