/** Simulates a session directory in memory. */
import type { FileFacts, SessionFiles } from './session-files.js';

/**
 * The file content at each session path. Content that starts with `link:` simulates a symbolic link, `special:` a FIFO,
 * and `linked:` a file with two hard links.
 */
export type MemoryEntries = Readonly<Record<string, string>>;

/** A session with these files; folders follow from the names, a name that ends in `/` is an empty folder. */
export function memorySession(entries: MemoryEntries): SessionFiles {
  const paths = Object.keys(entries);
  const isFolder = (path: string): boolean => path === '' || paths.some((one) => one.startsWith(`${path}/`));
  const facts = (path: string): FileFacts => {
    const parts = path.split('/');
    for (let count = 1; count < parts.length; count++) {
      const parent = parts.slice(0, count).join('/');
      if (entries[parent]?.startsWith('link:') === true) return { kind: 'symlink', at: parent };
    }
    const content = Object.hasOwn(entries, path) ? entries[path] : undefined;
    if (content === undefined) return isFolder(path) ? { kind: 'directory', id: `d:${path}` } : { kind: 'absent' };
    if (content.startsWith('link:')) return { kind: 'symlink', at: path };
    if (content.startsWith('special:')) return { kind: 'other' };
    return { kind: 'file', bytes: content.length, id: `f:${path}`, links: content.startsWith('linked:') ? 2 : 1 };
  };
  return {
    facts,
    head: (path, maxBytes) => {
      const content = entries[path];
      return facts(path).kind === 'file' && content !== undefined
        ? { bytes: content.slice(0, maxBytes), whole: content.length <= maxBytes }
        : undefined;
    },
    names: (folder) => {
      const prefix = folder === '' ? '' : `${folder}/`;
      const inside = paths.filter((path) => path.startsWith(prefix) && path !== prefix);
      return [...new Set(inside.map((path) => path.slice(prefix.length).split('/')[0] ?? ''))];
    },
  };
}
