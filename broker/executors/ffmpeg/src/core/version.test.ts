import { describe, expect, it } from 'vitest';
import { isOlderThan, parseVersion } from './version.js';

describe('the version of a program', () => {
  it.each([
    ['ffmpeg version 7.1.5-0+deb13u1 Copyright', '7.1.5-0+deb13u1', 7, false],
    ['ffmpeg version n9.0.2-17-g2a571b6068 Copyright', 'n9.0.2-17-g2a571b6068', 9, false],
    ['ffmpeg version 4.3.9 Copyright', '4.3.9', 4, true],
    [
      'ffmpeg version N-47683-g0e8eb07980-static Copyright\nlibavutil 56. 24.101\nlibavcodec     58. 42.102 / 58. 42.102\n',
      'N-47683-g0e8eb07980-static',
      4,
      true,
    ],
    ['ffmpeg version N-99999-gabc Copyright\nlibavcodec     58.134.100 / 58.134.100\n', 'N-99999-gabc', 4, false],
    ['ffmpeg version git-2031 Copyright\nlibavcodec     99.  1.100 / 99.  1.100\n', 'git-2031', undefined, false],
  ])('%s', (banner, text, major, old) => {
    const version = parseVersion(banner);
    expect(version.text).toBe(text);
    expect(version.major).toBe(major);
    expect(isOlderThan(version, { major: 4, minor: 4 })).toBe(old);
  });
});
