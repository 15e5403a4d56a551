/** An order of events that real writers reach too rarely. The other rules are tested in sqlite-inputs.long.test.ts. */
import { expect, it, vi } from 'vitest';
import { showCompanions } from './database-companions.js';

vi.mock('../files/sqlite-files.js', () => ({
  isDatabase: async () => true,
  companionsOf: async (file) => [{ path: `${file}-journal`, suffix: '-journal' }],
}));

it("does not mount a journal that has just been committed, whose name the writer's next transaction takes", async () => {
  const view = {
    layout: { has: () => true, mountOf: () => undefined, expect: vi.fn() },
    show: vi.fn(async () => undefined),
  };
  await showCompanions(view, [import.meta.filename]);
  expect(view.show).not.toHaveBeenCalled();
});
