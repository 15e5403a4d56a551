/** Runs before each file of a shared worker, so that no file sees the modules, timers or environment of an earlier one. */
import { vi } from 'vitest';
import { keepEnvironment } from '../fixtures/harness/environment.js';

vi.resetModules();
vi.useRealTimers();
vi.unstubAllEnvs();
vi.unstubAllGlobals();

// This module is loaded anew for each file, so the worker itself remembers its first environment.
const worker = globalThis as { restoreEnvironment?: () => void };
worker.restoreEnvironment ??= keepEnvironment();
worker.restoreEnvironment();
