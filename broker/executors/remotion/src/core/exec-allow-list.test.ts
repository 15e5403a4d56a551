import { describe, expect, it } from 'vitest';
import { checkExec, checkRender } from './exec-allow-list.js';

const validate = (line: string | readonly string[]): string => {
  const [command = '', ...args] = typeof line === 'string' ? line.split(' ') : line;
  const verdict = checkExec(command, args);
  return 'code' in verdict ? verdict.code : verdict.argv.join(' ');
};

describe('a workspace session may run', () => {
  it('the documented commands and no others [RB-REM-04]', () => {
    for (const name of ['build', 'render', 'typecheck', 'compositions', 'lint']) {
      expect(validate(`npm run ${name}`)).toBe(`npm run ${name}`);
    }
    for (const name of ['render', 'still', 'compositions']) {
      expect(validate(`npx remotion ${name}`)).toMatch(`node_modules/.bin/remotion ${name}`);
    }
    // The message names all that is allowed.
    const refusal = checkExec('npm', ['install']);
    const all =
      'allowed are "npm run" with build, render, typecheck, compositions, lint, and "npx remotion" with render, still, compositions';
    expect('message' in refusal && refusal.message).toBe(all);
  });

  it.each([
    [
      'npx remotion render Main out/a.mp4 --codec h264 --muted',
      'render Main out/a.mp4 --codec h264 --muted --log=info',
    ],
    ['npx remotion still src/index.ts Main out/a.png --frame=12', 'still src/index.ts Main out/a.png --frame=12'],
    ['npx remotion render Main --props {"url":"https://a/b"}', 'render Main --props {"url":"https://a/b"} --log=info'],
    ['npx remotion render -q Main --log error', 'render Main --log=info'],
    [
      'npx remotion render Main --log=verbose --config=a.ts --no-overwrite',
      'render Main --log=verbose --config=a.ts --no-overwrite',
    ],
    [
      'npx remotion still Main --chromium-executable /usr/bin/chromium --frame=1 --frame=2',
      'still Main --frame=1 --frame=2',
    ],
    ['npx remotion still Main /workspace/a.png --public-dir=/workspace', 'still Main ./a.png --public-dir=.'],
    [
      'npx remotion still Main --metadata comment=../a --public-path=/',
      'still Main --metadata comment=../a --public-path=/',
    ],
    ['npm run build -- --log=verbose', 'npm run build -- --log=verbose'],
    ['npm run render -- Main --frames=0-9', 'npm run render -- Main --frames=0-9'],
  ])('%s', (line, argv) => {
    expect(validate(line)).toBe(argv.startsWith('npm') ? argv : `node_modules/.bin/remotion ${argv}`);
  });
});

describe('a workspace session may not run [RB-REM-04] [RB-REM-12]', () => {
  it.each([
    'npm install',
    'npm run',
    'npm run dev',
    'npm run prebuild',
    'npm run-script build',
    'npm exec remotion render',
    'npm --prefix /tmp run build',
    'npm run build --prefix=/tmp',
    'npm run build --script-shell=/tmp/sh',
    'npm run build --userconfig a',
    'npm run --workspaces build',
    'npm run build other',
    'npm run render Main',
    'npx remotion',
    'npx remotion studio',
    'npx remotion lambda',
    'npx remotion@3 render',
    'npx --yes remotion render',
    'npx -p evil remotion render',
    'remotion render',
    '/usr/bin/npm run build',
    'sh -c id',
    'NPM run build',
    'node',
    'node -e 1',
    'node reelbolt/check-layout.mjs',
    'node --require=a /opt/remotion-template/reelbolt/check-layout.mjs',
    ...[
      'Main',
      '--frames',
      '--frames=',
      '--a=b/c',
      '--A=b',
      '--a1=b',
      `--a=${'b'.repeat(201)}`,
      `--${'a'.repeat(32)}=b`,
      '--a=b\n',
      '--a=b '.repeat(9).trim(),
    ].map((args) => `node /opt/remotion-template/reelbolt/check-layout.mjs ${args}`),
    ['npx', 'remotion', 'render', 'Main', '--props={"a":1}\u0000'],
    ['npx', 'remotion', 'render', ...Array.from({ length: 257 }, () => 'a')],
    ['npx', 'remotion', 'render', 'a'.repeat(70_000)],
  ])('%s', (line) => expect(validate(line)).toBe('exec_not_allowed'));

  it.each([
    'npx remotion render Main /etc/cron.d/a',
    'npx remotion render Main ../a.mp4',
    'npx remotion render Main --output=/tmp/a.mp4',
    'npx remotion render Main --output ~/a.mp4',
    'npx remotion render Main --props=/etc/passwd',
    'npx remotion render Main --separate-audio-to=C:\\a',
    'npx remotion render https://a.example/bundle Main',
    'npx remotion render Main --image-sequence-pattern=../../a',
    'npm run render -- file:///etc/passwd',
    'npm run build -- --out-dir=/tmp',
    'npx remotion render Main --public-dir=/',
    'npx remotion render Main --browser-executable /usr/bin/id',
    'npx remotion render Main /workspace/../etc/a',
    'npx remotion render Main /workspaces/a',
  ])('%s, because it names a path outside', (line) => expect(validate(line)).toBe('invalid_path'));
});

describe('a render', () => {
  const render = (args: readonly string[], name = 'main.mp4', composition = 'Main') => {
    const verdict = checkRender(composition, name, args);
    return 'code' in verdict ? verdict.code : verdict.argv.slice(1).join(' ');
  };

  it('writes its result below out/ and keeps the log that its progress comes from', () => {
    expect(render(['--codec=h264', '--crf=18'])).toBe('render Main out/main.mp4 --codec=h264 --crf=18 --log=info');
    expect(render(['--log=error', '--quiet'])).toBe('render Main out/main.mp4 --log=info');
  });

  it.each([
    [['out/other.mp4'], 'exec_not_allowed'],
    [['--output=a.mp4'], 'exec_not_allowed'],
    [['--sequence'], 'exec_not_allowed'],
    [['--props=/etc/passwd'], 'invalid_path'],
  ])('refuses %s', (args, code) => expect(render(args)).toBe(code));

  it('refuses names that are flags or lead outside', () => {
    expect(render([], '../a.mp4')).toBe('invalid_path');
    expect(render([], '/a.mp4')).toBe('invalid_path');
    for (const folder of ['.', 'a/', 'a/.']) expect(render([], folder)).toBe('invalid_path');
    expect(render([], '--muted')).toBe('exec_not_allowed');
    expect(render([], 'a.mp4', '--config=a')).toBe('exec_not_allowed');
    expect(render([], '')).toBe('exec_not_allowed');
  });
});
