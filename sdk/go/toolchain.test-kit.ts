/** The Go toolchain of this computer, if there is one. The module needs nothing from outside. */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { requires } from '@reelhost/fixtures/harness';

const MODULE = fileURLToPath(new URL('.', import.meta.url));
/** The first build compiles Go's own library, which takes minutes on a busy machine. */
export const GO_TIMEOUT_MS = 900_000;

/** What a Go command printed, and its exit code. */
export interface GoOutcome {
  readonly status: number | null;
  readonly output: string;
}

const ENV = {
  GOMAXPROCS: '2',
  GOPROXY: 'off',
  GOTOOLCHAIN: 'local',
};

/** Runs `go ARGS…` in the module. */
export function go(...args: string[]): GoOutcome {
  const options = { cwd: MODULE, encoding: 'utf8', env: { ...process.env, ...ENV }, timeout: GO_TIMEOUT_MS } as const;
  const { status, stdout, stderr } = spawnSync('go', args, options);
  return { status, output: `${stdout ?? ''}${stderr ?? ''}` };
}

/** Whether the Go SDK can be tested here. It says so where not. */
export const hasGo: boolean = requires('go');
