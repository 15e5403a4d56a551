/** Runs before each file of a shared worker, so that no file sees the module state, hooks or timers of an earlier one. */
import { vi } from 'vitest';

vi.resetModules();
vi.useRealTimers();
vi.unstubAllEnvs();
vi.unstubAllGlobals();
