import { parse } from 'smol-toml';
import { expect, it } from 'vitest';
import { withKeys, withoutTable, withTopKey } from './toml-edit.js';

const TASK = '# the task\n[[task]]\nscript = """\n[bridge]\nslots = 9\n"""\nlist = [\n  ["bridge"],\n]\n';

it.each([
  `allow_stores = [\n  "a", # old\n]\n[bridge] # remote\nslots = 2\ndevice_id = "old"\ninsecure_dev = true\n\n${TASK}`,
  `${TASK}[ "bridge" ]\n"device_id" = "old"\nslots = 2`,
  `bridge = { slots = 2, device_id = "old", insecure_dev = true }\n${TASK}`,
  `# head\n\nbridge.slots = 2\nlog_level = "warn"\nbridge.device_id = "old"\n${TASK}`,
])('edits spelling %# and keeps the rest', (text) => {
  const { bridge, ...rest } = parse(text);
  const edits = [
    [withoutTable(text, 'bridge'), rest],
    [
      withKeys(text, 'bridge', { device_id: 'n"ew', insecure_dev: undefined }),
      { ...rest, bridge: { slots: 2, device_id: 'n"ew' } },
    ],
    [withTopKey(text, 'allow_stores', ['a', 'b']), { ...rest, bridge, allow_stores: ['a', 'b'] }],
  ];
  for (const [edited, expected] of edits) {
    expect(parse(edited)).toEqual(expected);
    expect(edited).toContain(TASK.trimEnd());
  }
});

it('keeps the comments of a replaced key, and takes no `#` in a string for one', () => {
  const stores = 'allow_stores = [\n  "a#b", # our NAS # upstairs\n  """\n# text""",\n] # stores\n';
  expect(withTopKey(stores, 'allow_stores', ['c'])).toBe('# our NAS # upstairs\n# stores\nallow_stores = [ "c" ]\n');
  expect(withKeys('[bridge]\nname = "#1" # the desk\nslots = 2\n', 'bridge', { name: 'b' })).toBe(
    '[bridge]\n# the desk\nname = "b"\nslots = 2\n',
  );
});

it('replaces each key below its own comments, and adds new keys below the header', () => {
  const text = '[bridge]\nslots = 2\n# ours\nca_file = "a" # until May\ngateway = "b"\n';
  expect(withKeys(text, 'bridge', { gateway: 'c', device_id: 'd', ca_file: 'e' })).toBe(
    '[bridge]\ndevice_id = "d"\nslots = 2\n# ours\n# until May\nca_file = "e"\ngateway = "c"\n',
  );
});
