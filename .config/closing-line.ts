/**
 * A vitest reporter that ends a run with its missing prerequisites, its retried tests and one line of counts. If
 * REELHOST_TEST_RECORD names a file, it keeps a record there for `.ci/run`, so a run that is killed leaves one too.
 */
import { renameSync, writeFileSync } from 'node:fs';
import { relative } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import type { SerializedError, UserConsoleLog } from 'vitest';
import type { Reporter, TestModule, TestSpecification } from 'vitest/node';
import { SKIP_NOTICE } from '../fixtures/harness/prerequisites.js';
import { countsLine, type SuiteRecord } from '../fixtures/harness/suite-record.js';
import { areasOf, LEFT_OUT } from './test-areas.ts';

const MAX_ERROR_CHARS = 900;

export default class ClosingLine implements Reporter {
  readonly #record: SuiteRecord = { notRun: [], passed: [], failed: [], skipped: [], unexplained: [] };
  readonly #notices = new Set<string>();
  readonly #modulesWithNotice = new Set<string>();
  readonly #retried: string[] = [];

  onTestRunStart(files: readonly TestSpecification[]): void {
    this.#record.notRun = files.map(({ project, moduleId }) => relative(project.config.root, moduleId));
    const areas = new Set(files.map(({ project }) => project.name));
    this.#record.leftOut = LEFT_OUT.filter((file) => areasOf(file).some((area) => areas.has(area)));
    this.#save();
  }

  onUserConsoleLog({ content, taskId = '' }: UserConsoleLog): void {
    for (const notice of content.split('\n').filter((line) => line.startsWith(SKIP_NOTICE))) {
      this.#notices.add(notice);
      // The id of a test or suite starts with the id of its module.
      this.#modulesWithNotice.add(taskId.split('_')[0] ?? '');
    }
  }

  onTestModuleEnd(module: TestModule): void {
    const record = this.#record;
    const file = module.relativeModuleId;
    const failedBefore = record.failed.length;
    const { testNamePattern } = module.project.globalConfig;
    for (const test of module.children.allTests()) {
      const name = `${file} > ${test.fullName}`;
      const { state, errors } = test.result();
      // Vitest reports the tests that `-t` leaves out as skipped. It joins their names with spaces to match them.
      if (state === 'skipped' && testNamePattern?.test(test.fullName.replaceAll(' > ', ' ')) === false) continue;
      this.#noteError(name, errors?.[0]);
      record[state === 'pending' ? 'failed' : state].push(name);
      if (state === 'skipped' && module.ok() && !this.#modulesWithNotice.has(module.id)) record.unexplained.push(name);
      if ((test.diagnostic()?.retryCount ?? 0) > 0) this.#retried.push(`retried: ${name}`);
    }
    // A file that failed to load, or whose after-hook found leftovers, counts as one failure.
    if (module.state() === 'failed' && record.failed.length === failedBefore) record.failed.push(file);
    const suites = [module, ...module.children.allSuites()];
    this.#noteError(file, suites.flatMap((suite) => suite.errors())[0]);
    const { cost } = module.meta();
    if (cost !== undefined) record.costs = { ...record.costs, [file]: cost };
    record.notRun = record.notRun.filter((other) => other !== file);
    this.#save();
  }

  onTestRunEnd(_modules: readonly TestModule[], errors: readonly { readonly message: string }[]): void {
    this.#record.failed.push(...errors.map(({ message }) => `unhandled error: ${message}`));
    this.#save();
    const notRun = this.#record.notRun.map((file) => `not run: ${file}`);
    const lines = [...this.#notices, ...this.#retried, ...notRun, countsLine([this.#record])];
    process.stdout.write(`\n${lines.join('\n')}\n`);
  }

  #noteError(name: string, error: SerializedError | undefined): void {
    if (error === undefined) return;
    const text = `line ${error.stacks?.[0]?.line ?? '?'}: ${error.message} ${error['diff'] ?? ''}`;
    const whole = stripVTControlCharacters(text).replace(/\s+/g, ' ');
    // A failed command prints its reason last.
    const half = MAX_ERROR_CHARS / 2;
    const line = whole.length <= MAX_ERROR_CHARS ? whole : `${whole.slice(0, half)} … ${whole.slice(-half)}`;
    this.#record.errors = { ...this.#record.errors, [name]: line };
  }

  #save(): void {
    const file = process.env['REELHOST_TEST_RECORD'];
    if (file === undefined) return;
    writeFileSync(`${file}.part`, JSON.stringify(this.#record));
    renameSync(`${file}.part`, file);
  }
}
