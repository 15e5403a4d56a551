/**
 * Finds the name of this host's time zone in the way that the C library does. `Intl` is not enough, because it has no
 * name for the zone if TZ is a path or a rule such as `JST-9`.
 */
import { readFileSync, readlinkSync } from 'node:fs';
import { dirname, isAbsolute, resolve } from 'node:path';
import { isZoneName } from '@reelhost/protocol/internal';

const LOCALTIME = '/etc/localtime';
const MAX_LINKS = 8;

/**
 * Returns the IANA name of the host's time zone, or undefined if it has none, as for `TZ=JST-9`. The result is not
 * cached, so it follows a change of the zone.
 */
export function hostTimeZone(tz: string | undefined = process.env['TZ']): string | undefined {
  const given = tz?.replace(/^:/, '') ?? LOCALTIME;
  if (given === '' || /^(?:UTC|GMT)[+-]?0$/.test(given)) return 'UTC';
  const name = isAbsolute(given) ? zoneOfFile(given) : given;
  const plain = name?.replace(/^(?:posix|right)\//, '');
  return plain !== undefined && isZoneName(plain) ? plain : undefined;
}

function zoneOfFile(start: string): string | undefined {
  let file = start;
  try {
    for (let links = 0; links < MAX_LINKS; links += 1) {
      const parts = file.split('/');
      const at = parts.findIndex((part) => part.startsWith('zoneinfo'));
      if (at !== -1) return parts.slice(at + 1).join('/');
      file = resolve(dirname(file), readlinkSync(file));
    }
  } catch (error) {
    if (file === LOCALTIME) return (error as NodeJS.ErrnoException).code === 'ENOENT' ? 'UTC' : zoneOfCopy();
  }
  return undefined;
}

/**
 * Finds the zone's name when /etc/localtime is a copy instead of a link, as in many containers. It tries a few likely
 * names, and returns the first whose file in /usr/share/zoneinfo has the same bytes.
 */
function zoneOfCopy(): string | undefined {
  const read = (file: string): string | undefined => {
    try {
      return readFileSync(file, 'latin1');
    } catch {
      return undefined;
    }
  };
  const names = [read('/etc/timezone')?.trim(), Intl.DateTimeFormat().resolvedOptions().timeZone, 'UTC'];
  return names.find((name) => name !== undefined && read(`/usr/share/zoneinfo/${name}`) === read(LOCALTIME));
}
