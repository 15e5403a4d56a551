import { expect, test } from 'vitest';
import { identityFlags } from './container-variables.js';

const NAME = '--env=REELHOST_EXECUTOR_NAME=model';
const PLAN = { executor: 'model', rules: { socket: '/box/run/0a' }, loginSocket: '/login/tay/0a', workingDir: '/box' };
const flagsOf = (words: string) => identityFlags({ ...PLAN, args: ['run', ...words.split(' '), 'image'] });

test.for([
  '--rm',
  '-v /box/run/tay.sock:/run/tay/tay.sock',
  '-v /other/run:/run/tay',
  '-v run:/run/tay',
  '-v /box/run',
  '-e PATH=/box/run:/bin --entrypoint /box/run:/bin',
  '--mount type=tmpfs,dst=/run/tay',
])('a container gets only its name with %s', (words) => {
  expect(flagsOf(words)).toEqual([NAME]);
});

test.for([
  '-v /data:/data -v /box/run:/run/tay',
  '--volume=/box/run/:/run/tay/:ro,z',
  '-iv ./run:/run/tay',
  '-v/login/tay:/run/tay',
  '--mount type=bind,source=/box/run,target=/run/tay',
  '--mount=dst=/run/tay,src=/box/run,type=bind',
])('a container also gets its own socket with %s', (words) => {
  expect(flagsOf(words)).toEqual([NAME, '--env=TAY_SOCKET_PATH=/run/tay/0a']);
});
