/** Repeats deaths.long.test.ts at the other stages of a film. */
import { testDeathsAt } from '../../tests/watch-deaths.js';

testDeathsAt('arrives', 'begins', 'is there');
