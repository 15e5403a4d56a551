/**
 * Recognises the names of numbered output files (parts), as `split`, archivers and page renderers make them. It does no
 * I/O.
 */

/**
 * Matches a counter that marks a numbered part even if no other part exists: a number that stands alone, as in
 * `-7.png`, or the counter of a first part, such as `aa`.
 */
const EVIDENT_COUNTER = /(?:(?<![a-z\d])\d+|aa|00|01)(?![a-z\d~])/i;
/**
 * The counter styles. Each has a pattern that finds possible counters in a name, and the counter's first two values. A
 * name is a numbered part if its folder has the same name with each of those two values in place of the counter.
 */
const COUNTERS: readonly (readonly [place: RegExp, first: string, second: string])[] = [
  [/(?=(\w))/g, 'a', 'b'],
  [/(?=(\w\w))/g, 'aa', 'ab'],
  [/(?=(\w\w))/g, '00', '01'],
  [/(?=(\d\d))/g, '01', '02'],
  [/(\d+)/g, '1', '2'],
];

/**
 * Whether a name is that of one of several numbered parts.
 * @param stem the start of the name that the user chose, whose digits are no counter
 * @param neighbours the names in its folder
 */
export function isNumberedPart(name: string, stem: string, neighbours: ReadonlySet<string>): boolean {
  const suffix = name.slice(stem.length);
  if (EVIDENT_COUNTER.test(suffix)) return true;
  return COUNTERS.some(([place, ...firstTwo]) =>
    [...suffix.matchAll(place)].some(({ index, 1: counter = '' }) =>
      firstTwo.every((each) =>
        neighbours.has(stem + suffix.slice(0, index) + each + suffix.slice(index + counter.length)),
      ),
    ),
  );
}
