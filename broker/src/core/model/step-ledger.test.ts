import fc from 'fast-check';
import { expect, it } from 'vitest';
import { lastRepeatedBefore, newLedger, openFailuresOf, passedFailuresIn, putRecord } from './step-ledger.js';
import { isNestedIn, type StepRecord } from './step-record.js';

const change = fc.record({
  path: fc.constantFrom('a', 'b', 'c', 'ab', 'a\nx', 'a\ny', 'a\nx\nz'),
  kind: fc.constantFrom('run', 'succeed', 'fail', 'pass', 'reload'),
  askedIn: fc.constantFrom('one', 'two'),
});
const paths = (records: readonly StepRecord[]): string[] => records.map(({ path }) => path).sort();

it('the indexes answer as a scan of all records does, also after a reload', () => {
  const property = fc.property(fc.array(change, { maxLength: 80, size: 'max' }), (changes) => {
    let ledger = newLedger([]);
    for (const { path, kind, askedIn } of changes) {
      const old = ledger.records.get(path);
      if (kind === 'reload') ledger = newLedger([...ledger.records.values()].reverse());
      else if (kind === 'run' || old === undefined) {
        const ran = ++ledger.requests;
        const course = { asked: ran, ran, firstEnded: old?.course.firstEnded };
        putRecord(ledger, { root: 'root', path, job: 'job', askedIn, askedAs: 'job', course });
      } else {
        const { firstEnded = ledger.requests } = old.course;
        const failed = kind === 'succeed' ? undefined : ledger.requests;
        const course = { ...old.course, firstEnded, failed, isPassed: kind === 'pass' || undefined };
        putRecord(ledger, { ...old, askedIn, course });
      }
    }
    const all = [...ledger.records.values()];
    for (const step of all) {
      const { ran } = step.course;
      const repeated = all
        .filter(({ course }) => (course.firstEnded ?? ran) < ran && course.ran > ran)
        .filter(({ path }) => !isNestedIn(step.path, path))
        .sort(({ course: a }, { course: b }) => Number(a.firstEnded) - Number(b.firstEnded) || a.ran - b.ran);
      expect(lastRepeatedBefore(ledger, step)).toBe(repeated.at(-1)?.path);
    }
    const passed = all.filter(({ course }) => course.isPassed);
    const open = all.filter(({ askedIn, course }) => askedIn === 'one' && course.failed && !course.isPassed);
    expect(paths(openFailuresOf(ledger, 'one'))).toEqual(paths(open));
    expect(paths(passedFailuresIn(ledger, []))).toEqual(paths(passed));
    expect(paths(passedFailuresIn(ledger, ['a']))).toEqual(paths(passed.filter(({ path }) => isNestedIn(path, 'a'))));
  });
  fc.assert(property, { seed: 1, numRuns: 150 });
});
