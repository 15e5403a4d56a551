/** Kills each process of a watched folder between the end of ffmpeg and the delivery of its result. */
import { testDeathsAt } from '../../tests/watch-deaths.js';

testDeathsAt('ends');
