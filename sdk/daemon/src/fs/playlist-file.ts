/**
 * Recognises a playlist that ffmpeg has written, also after an edit. It checks the content, because with `-f` a playlist
 * can have any name.
 */
import { closeSync, constants, openSync, readSync } from 'node:fs';

const HEAD_BYTES = 4_096;
/** A byte order mark may come first. In XML, a declaration and comments may precede the root. */
const PLAYLIST = /^(?:\xef\xbb\xbf)?(?:#EXTM3U|ffconcat |(?:\s|<\?[^>]*>|<!--(?:-?[^-])*-->)*<MPD\s)/;

/** True for HLS, DASH and a concat list. @throws the error of the file system */
export function isPlaylist(path: string): boolean {
  const file = openSync(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
  try {
    const head = Buffer.alloc(HEAD_BYTES);
    return PLAYLIST.test(head.toString('latin1', 0, readSync(file, head)));
  } finally {
    closeSync(file);
  }
}
