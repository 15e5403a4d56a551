/** Shows results: for people, as JSON, and as JUnit XML. Compares them with a file of expected failures. */
import type { CaseResult } from './checks.js';

/** The results, and how they differ from what was expected. */
export interface Verdict {
  readonly results: readonly CaseResult[];
  readonly failed: readonly CaseResult[];
  /** Failures that the file of expected failures lists. */
  readonly expected: readonly CaseResult[];
  /** Listed cases that did not fail. They must leave the file. */
  readonly surprises: readonly CaseResult[];
}

/** Reads a file of expected failures: one case id per line. `#` begins a comment. @throws if a line names no case */
export function readExpected(text: string, ids: readonly string[]): ReadonlySet<string> {
  const lines = text.split('\n').map((line) => line.replace(/#.*/, '').trim());
  const listed = lines.filter((line) => line !== '');
  const unknown = listed.filter((id) => !ids.includes(id));
  if (unknown.length > 0) throw new Error(`the file of expected failures lists unknown checks: ${unknown.join(', ')}`);
  return new Set(listed);
}

/** Judges the results. */
export function judge(results: readonly CaseResult[], expected: ReadonlySet<string>): Verdict {
  const failures = results.filter(({ outcome }) => outcome === 'failed');
  return {
    results,
    failed: failures.filter(({ id }) => !expected.has(id)),
    expected: failures.filter(({ id }) => expected.has(id)),
    surprises: results.filter(({ id, outcome }) => outcome === 'passed' && expected.has(id)),
  };
}

const SIGNS = { passed: 'ok  ', failed: 'FAIL' } as const;

function indented(label: string, text: string): string {
  return `\n       ${label}${text.replaceAll('\n', '\n               ')}`;
}

/** One result for people. The summary has the skipped ones. */
export function line({ id, title, outcome, problem, advice, remark }: CaseResult): string {
  if (outcome === 'skipped') return '';
  const details = [
    problem === undefined ? '' : indented('seen:   ', problem),
    advice === undefined || outcome !== 'failed' ? '' : indented('change: ', advice),
    remark === undefined ? '' : indented('note:   ', remark),
  ];
  return `${SIGNS[outcome]} ${id.padEnd(24)} ${title}${details.join('')}\n`;
}

/** The last lines for people. */
export function summary({ results, failed, expected, surprises }: Verdict): string {
  const count = (outcome: CaseResult['outcome']): number => results.filter((one) => one.outcome === outcome).length;
  const known = expected.length === 0 ? '' : `, ${expected.length} failed as expected`;
  const skipped = results.filter(({ outcome }) => outcome === 'skipped').map(({ problem = '' }) => problem);
  const reasons = [...new Set(skipped)].map(
    (reason) => `skipped ${skipped.filter((one) => one === reason).length}: ${reason}`,
  );
  const counts = `${count('passed')} passed, ${failed.length} failed${known}, ${count('skipped')} skipped`;
  const news = surprises.map(({ id }) => `${id} passes now; remove it from the file of expected failures`);
  const noted = results.filter(({ remark }) => remark !== undefined).map(({ id }) => id);
  const notes = noted.length === 0 ? [] : [`warning: see the notes of ${noted.join(', ')}`];
  return [...reasons, ...notes, counts, ...news].join('\n');
}

/** The results as one JSON document. */
export function asJson(verdict: Verdict, command: readonly string[]): string {
  const ids = (results: readonly CaseResult[]): string[] => results.map(({ id }) => id);
  const { results, failed, expected, surprises } = verdict;
  const document = {
    schema: 'reelhost.conformance/1',
    command,
    ok: isFine(verdict),
    ...{
      /** The ids of checks that failed and were not expected to. */
      failed: ids(failed),
      failedAsExpected: ids(expected),
      /** The ids of checks that passed although they were expected to fail. */
      passedUnexpectedly: ids(surprises),
    },
    checks: results,
  };
  return `${JSON.stringify(document, null, 2)}\n`;
}

/** Whether everything is as expected. */
export function isFine({ failed, surprises }: Verdict): boolean {
  return failed.length + surprises.length === 0;
}

const ENTITIES: Readonly<Record<string, string>> = { '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;' };

/** Text for XML 1.0, which cannot carry most control characters. */
function xml(text: string): string {
  const clean = text.replaceAll(/[\0-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]/g, '\ufffd');
  return Buffer.from(clean)
    .toString()
    .replaceAll(/[&<>"]/g, (found) => ENTITIES[found] as string);
}

/** The results as a JUnit report. */
export function asJunit({ results, failed, expected, surprises }: Verdict): string {
  const cases = results.map((result) => {
    const { id, level, title, ms, problem = '', advice = '' } = result;
    const head = `  <testcase classname="${level}" name="${xml(`${id}: ${title}`)}" time="${ms / 1_000}"`;
    const text = xml([problem, advice].filter((part) => part !== '').join('\n'));
    if (failed.includes(result)) return `${head}><failure message="${xml(problem)}">${text}</failure></testcase>`;
    if (surprises.includes(result))
      return `${head}><failure message="passes now, but was expected to fail"/></testcase>`;
    const isSkipped = result.outcome === 'skipped' || expected.includes(result);
    return isSkipped ? `${head}><skipped message="${xml(problem)}"/></testcase>` : `${head}/>`;
  });
  const failures = failed.length + surprises.length;
  const skipped = results.filter(({ outcome }) => outcome === 'skipped').length + expected.length;
  const suite = `<testsuite name="reelhost conformance" tests="${results.length}" failures="${failures}" skipped="${skipped}">`;
  return `<?xml version="1.0" encoding="UTF-8"?>\n${suite}\n${cases.join('\n')}\n</testsuite>\n`;
}
