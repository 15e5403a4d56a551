/** The delivery of a task's outputs, while each look at a file fails in turn. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { access, constants } from 'node:fs/promises';
import { FaultyDisk, requires, Scope } from '@reelhost/fixtures/harness';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { Delivery } from './delivery.js';
import { sortOutputs } from './output-rule.js';

describe.runIf(requires('faulty-disk'))('on a failing disk', () => {
  const scope = new Scope();
  let disk: FaultyDisk;
  beforeEach(async () => {
    disk = await FaultyDisk.mount(scope);
    writeFileSync(`${disk.backing}/a.txt`, 'original');
  });
  afterEach(() => scope.close());

  async function deliver(folder: string) {
    const delivery = new Delivery(`${folder}/a`, `${disk.dir}/a.txt`, { jobId: 'job', task: 'ocr' }, true);
    await delivery.prepare();
    writeFileSync(`${await delivery.open()}/a.txt`, 'output');
    await delivery.commit();
  }

  test('a disk error fails the listing of outputs, but an output that vanishes does not', async () => {
    for (const error of ['EIO', 'ENOTCONN', 'ECONNABORTED', 'ESTALE', 'EHOSTDOWN']) {
      await disk.fail({ call: 'getattr', path: /^a/, lasting: true, error });
      await expect(sortOutputs(disk.dir, 'a'), error).rejects.toMatchObject({ syscall: 'lstat' });
    }
    await disk.fail({ call: 'getattr', path: /^a/, lasting: true, error: 'ENOENT' });
    expect(await sortOutputs(disk.dir, 'a')).toEqual({ outputs: [], others: [] });
  });

  test('no output replaces its input', async () => {
    const injections = await disk.failEach({ call: 'getattr', path: /^a/ }, async () => {
      await expect(deliver(disk.dir)).rejects.toThrow(/EIO|it is the job's input/);
      expect(readFileSync(`${disk.backing}/a.txt`, 'utf8')).toBe('original');
    });
    expect(injections).toBeGreaterThan(1);
  });

  test.each(['EACCES', 'EIO'])('a file is replaced although `access` answers %s for it', async (error) => {
    writeFileSync(`${disk.backing}/b.txt`, 'old');
    const delivery = new Delivery(`${disk.dir}/b`, '', { jobId: 'job', task: 'ocr' }, true);
    await delivery.prepare();
    writeFileSync(`${await delivery.open()}/b.txt`, 'output');
    await disk.fail({ call: 'access', path: /^b/, lasting: true, error });
    await expect(access(`${disk.dir}/b.txt`, constants.W_OK)).rejects.toMatchObject({ code: error });
    await delivery.commit();
    expect(readFileSync(`${disk.backing}/b.txt`, 'utf8')).toBe('output');
  });

  test('an output is delivered if its input is out of reach and nothing is replaced, or if its input is gone', async () => {
    const folder = await scope.tempDir();
    await disk.fail({ call: 'any', lasting: true });
    await deliver(folder);
    expect(readFileSync(`${folder}/a.txt`, 'utf8')).toBe('output');

    await disk.heal();
    rmSync(`${disk.dir}/a.txt`);
    writeFileSync(`${folder}/a.txt`, 'old');
    await deliver(folder);
    expect(readFileSync(`${folder}/a.txt`, 'utf8')).toBe('output');
  });
});
