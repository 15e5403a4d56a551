/** The areas of the long suite, and its extended files. docs/testing.md explains both. */
import { readFileSync } from 'node:fs';

/** The folders of each area. */
export const AREAS: Readonly<Record<string, readonly string[]>> = {
  core: ['broker/src', 'bridge/src', 'sdk/daemon', 'sdk/protocol', 'fixtures/e2e/core', 'fixtures/releases'],
  upstreams: ['bridge/protocols', 'fixtures/bencher', 'fixtures/judge', 'fixtures/reelbolt'],
  sdks: ['sdk/conformance', 'sdk/go', 'sdk/python', 'sdk/typescript', 'fixtures/e2e/sdks', 'fixtures/tay-client'],
  cli: ['broker/cli', 'broker/executors/command', 'fixtures/e2e/cli', 'fixtures/random-host', 'fixtures/share-guest'],
  fleet: ['bridge/gateway', 'sdk/engine', 'fixtures/e2e/fleet', 'fixtures/gateway', 'fixtures/object-store'],
  media: [
    'sdk/chunked',
    'sdk/media',
    'broker/executors/benchmark',
    'broker/executors/containers',
    'broker/executors/ffmpeg',
    'broker/executors/remotion',
    'broker/executors/session-ops',
    'fixtures/argv',
    'fixtures/bounded-time',
    'fixtures/demo',
    'fixtures/e2e/media',
    'fixtures/media',
    'fixtures/parity',
    'fixtures/reelbolt-media',
  ],
  packaging: ['.config', 'fixtures/bench', 'fixtures/e2e/packaging', 'fixtures/harness', 'fixtures/linuxes'],
};

/** The files that only `.ci/run all` runs in CI. */
export const EXTENDED: readonly string[] = readFileSync(new URL('../.ci/extended', import.meta.url), 'utf8')
  .split('\n')
  .filter((line) => line !== '' && !line.startsWith('#'));

/** The files that this run leaves out. A plain `.ci/run` sets the variable. */
export const LEFT_OUT: readonly string[] = process.env['REELHOST_TEST_EXTENDED'] === '0' ? EXTENDED : [];

/** @param file a path from the root of the repository */
export function areasOf(file: string): string[] {
  return Object.keys(AREAS).filter((area) => AREAS[area]?.some((folder) => file.startsWith(`${folder}/`)));
}
