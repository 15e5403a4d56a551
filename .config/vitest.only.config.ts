import { defineConfig } from 'vitest/config';
import long from './vitest.long.config.ts';

/** For `npm run test:only`, which takes a file of either suite. */
export default defineConfig({ test: { ...long.test, include: ['**/*.test.ts'], restoreMocks: true } });
