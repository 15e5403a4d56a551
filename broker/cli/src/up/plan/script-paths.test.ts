import { expect, test } from 'vitest';
import { scriptPaths } from './script-paths.js';

test.each([
  ['.venv/bin/python3.12 text.py generated.py', ['/w/text.py']],
  ['env A=b python3 -X dev -u worker generated.py', ['/w/worker']],
  ['flock lock uv run --env-file vars python /src/text.py', ['/src/text.py']],
  ['uv run text.py', ['/w/text.py']],
  ['python -m acme.stt generated.py', ['/w/acme/stt/__main__.py', '/w/acme/stt.py']],
  ['node --import ./hook.mjs --enable-source-maps main.mjs bundle.js', ['/w/main.mjs']],
  ['bash -e start.sh', ['/w/start.sh']],
  ['./text.py node state.db', ['/w/text.py']],
  ['env A=b ./worker --out bundle.js', ['/w/worker']],
  ['worker state.db', ['/home/bin/worker']],
  ['/usr/bin/docker run image', []],
  ['docker run --rm image python3 model.py', []],
  ['env A=b /opt/bin/podman run image', []],
  ['sudo docker run image sh start.sh', []],
  ['python3 text.py --engine docker', ['/w/text.py']],
  ['./worker --engine docker', ['/w/worker']],
  ['/usr/bin/nice worker', []],
  ['python -c code generated.py', []],
  ['node -e code bundle.js', []],
  ['sh -euc code generated.sh', []],
  ['uv run --with torch text.py state.db', ['/w/text.py']],
  ['uv run --frozen worker state.db', []],
  ['node --enable-source-maps dist/main state.db', []],
  ['node --watch main.js', []],
])('the script of "%s" is among %j', (command, paths) => {
  const [file, ...args] = command.split(' ');
  expect(scriptPaths({ file, args, env: { PATH: '/home/bin:/usr/bin' }, workingDir: '/w' })).toEqual(paths);
});
