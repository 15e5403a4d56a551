/**
 * The socket path is decided as everywhere else: the order, the limits, and that nothing explicit is silently replaced.
 */
import { describe, expect, it } from 'vitest';
import { resolveSocketPath } from './socket-place.js';

const long = `/${'x'.repeat(100)}`;

/** A host on which these directories exist and may be written to; `owners` are the entries that are there already. */
function host(
  usable: readonly string[],
  runTay = false,
  owners: Readonly<Record<string, number>> = {},
): Parameters<typeof resolveSocketPath>[2] {
  return {
    uid: 1000,
    home: '/home/ana',
    isDirectory: (path) => path === '/run/tay' && runTay,
    isUsable: (path) => usable.includes(path),
    entry: (path) => (path in owners ? { uid: owners[path] ?? 0, gid: 0, mode: 0o700 } : undefined),
  };
}

describe('the socket path', () => {
  it.each([
    ['the explicit path first', '/a/t.sock', { TAY_SOCKET_PATH: '/b' }, [], '/a/t.sock'],
    ['an explicit path normalised', '/a/./b/../t.sock', {}, [], '/a/t.sock'],
    ['the environment next', undefined, { TAY_SOCKET_PATH: '/b/t.sock', XDG_RUNTIME_DIR: '/x' }, ['/x'], '/b/t.sock'],
    [
      'nothing of an empty variable',
      undefined,
      { TAY_SOCKET_PATH: '', XDG_RUNTIME_DIR: '/x' },
      ['/x'],
      '/x/tay/tay.sock',
    ],
    ['XDG before TMPDIR', undefined, { XDG_RUNTIME_DIR: '/x', TMPDIR: '/y' }, ['/x', '/y'], '/x/tay/tay.sock'],
    ['TMPDIR when XDG is unusable', undefined, { XDG_RUNTIME_DIR: '/x', TMPDIR: '/y' }, ['/y'], '/y/tay-1000/tay.sock'],
    [
      'TMPDIR when XDG is too long',
      undefined,
      { XDG_RUNTIME_DIR: long, TMPDIR: '/y' },
      [long, '/y'],
      '/y/tay-1000/tay.sock',
    ],
    ['/tmp at last', undefined, {}, ['/tmp'], '/tmp/tay-1000/tay.sock'],
  ] as const)('takes %s', (_name, explicit, env, usable, expected) => {
    expect(resolveSocketPath(explicit, env, host(usable))).toBe(expected);
  });

  it('takes the system socket when its directory exists', () => {
    expect(resolveSocketPath(undefined, { XDG_RUNTIME_DIR: '/x' }, host(['/x'], true))).toBe('/run/tay/tay.sock');
  });

  it.each([
    ['relative', 'run/t.sock'],
    ['too long', long],
    ['with a NUL', '/a\0b'],
    ['too long in bytes', `/${'ä'.repeat(50)}`],
    ['half a surrogate', '/a\ud800'],
  ])('refuses a path that is %s, explicit or from the environment', (_name, path) => {
    expect(() => resolveSocketPath(path, {}, host(['/tmp']))).toThrow(
      expect.objectContaining({ code: 'invalid_socket_path' }),
    );
    expect(() => resolveSocketPath(undefined, { TAY_SOCKET_PATH: path }, host(['/tmp']))).toThrow(
      expect.objectContaining({ code: 'invalid_socket_path' }),
    );
  });

  const XDG = { XDG_RUNTIME_DIR: '/x' };
  const TMP = { TMPDIR: '/y' };
  it.each([
    ['its own folder in /tmp', {}, { '/tmp/tay-1000': 1000 }, '/tmp/tay-1000/tay.sock'],
    [
      'the home directory when another user holds the folder in /tmp',
      {},
      { '/tmp/tay-1000': 7 },
      '/home/ana/.tay/tay.sock',
    ],
    [
      'the home directory when another user holds the folder in TMPDIR',
      TMP,
      { '/y/tay-1000': 7 },
      '/home/ana/.tay/tay.sock',
    ],
    [
      'the home directory while a socket is there, also when the folder in /tmp is free again',
      {},
      { '/home/ana/.tay/tay.sock': 1000 },
      '/home/ana/.tay/tay.sock',
    ],
    ['XDG before a socket in the home directory', XDG, { '/home/ana/.tay/tay.sock': 1000 }, '/x/tay/tay.sock'],
    ['the next place when XDG is of another user, as after su', XDG, { '/x': 7 }, '/tmp/tay-1000/tay.sock'],
  ])('takes %s', (_name, env, owners, expected) => {
    expect(resolveSocketPath(undefined, env, host(['/x', '/y', '/tmp', '/home/ana'], false, owners))).toBe(expected);
  });

  it('names the folder that another user owns when no other path is usable', () => {
    const homeless = { ...host(['/tmp'], false, { '/tmp/tay-1000': 7 }), home: undefined };
    expect(() => resolveSocketPath(undefined, {}, homeless)).toThrow(/another user holds \/tmp\/tay-1000.*--socket/);
  });

  it('reports an error when no path is usable', () => {
    expect(() => resolveSocketPath(undefined, {}, host([]))).toThrow(/--socket/);
  });
});
