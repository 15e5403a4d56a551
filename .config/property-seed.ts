/** Runs in every test file. Properties see the same cases in each run, unless REELHOST_TEST_SEED names others. */
import fc from 'fast-check';

fc.configureGlobal({ seed: Number(process.env['REELHOST_TEST_SEED'] ?? 1) });
