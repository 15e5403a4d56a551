/** Runs the tests of the Go SDK against the built broker. `.ci/lint` runs `go vet`. */
import { describe, expect, it } from 'vitest';
import { GO_TIMEOUT_MS, go, hasGo } from './toolchain.test-kit.js';

describe.runIf(hasGo)('the Go SDK', () => {
  it(
    'passes its own tests',
    () => {
      // race.long.test.ts runs all tests, including this one that compiles a second module.
      const { status, output } = go('test', '-count=1', '-vet=off', '-skip=TestTheCodeInTheDocumentation', './...');
      expect(status, output).toBe(0);
    },
    GO_TIMEOUT_MS,
  );
});
