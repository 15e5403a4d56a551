/**
 * Confines a sender to its part of the file store: the keys below `senders/<id>/`, which it sees without that prefix.
 */
import { checkKey, FileError, type FileStore, isKey, senderRoot } from '../files/file-store.js';
import type { Sender } from '../store/senders.js';

/** Returns the sender's view of the store. The view has no `usage`, which would name other organisations. */
export function filesOf(store: FileStore, { id, orgId }: Sender): FileStore {
  const root = senderRoot(id);
  const inside = (key: string): string => {
    const full = root + checkKey(key);
    if (isKey(full)) return full;
    throw new FileError('bad_request', `the key of a sender's file has at most ${1_024 - root.length} bytes`);
  };
  return {
    presign: (order) => store.presign({ ...order, key: inside(order.key), orgId }),
    list: async (prefix, after = '') => {
      // Return no files for an invalid prefix, without asking the store. No key can start with such a prefix, and a
      // bucket server that stores plain files might follow a `..` in it out of the sender's folder.
      if (!isKey(`${root}${prefix}x`)) return [];
      const files = await store.list(root + prefix, after === '' ? '' : root + after);
      return files.map((file) => ({ ...file, key: file.key.slice(root.length) }));
    },
    move: (from, to) => store.move(inside(from), inside(to)),
    remove: (keys) => store.remove(keys.map(inside)),
  };
}
