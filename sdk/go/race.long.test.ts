/** Runs the tests of the Go SDK against the built broker. `.ci/lint` runs `go vet`. */

import { requires } from '@reelhost/fixtures/harness';
import { describe, expect, it, vi } from 'vitest';
import { GO_TIMEOUT_MS, go, hasGo } from './toolchain.test-kit.js';

describe.runIf(hasGo && requires('program:cc'))('the Go SDK', () => {
  it(
    'passes its own tests with the race detector',
    () => {
      // As a variable, it also reaches the programs that the tests build.
      vi.stubEnv('GOFLAGS', '-race');
      const { status, output } = go('test', '-count=1', '-vet=off', '-v', './...');
      expect(status, output).toBe(0);
      expect(output.match(/--- SKIP.*/g)).toBeNull();
    },
    GO_TIMEOUT_MS,
  );
});
