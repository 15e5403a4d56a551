/**
 * Stores a pairing until the configuration names the device: first the open request, then the approval. A platform
 * delivers the approval once and never discloses the device's id again, so the record is flushed to disk. There is one
 * file per platform, beside the configuration.
 */

import { existsSync, readdirSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { readOwnedFile } from '@reelhost/daemon/fs/owned-file';
import { makePrivateFolder } from '@reelhost/daemon/fs/private-folder';
import { writeWhole } from '@reelhost/daemon/fs/whole-file';
import { flushFolderSync } from '@reelhost/daemon/platform/flush';
import { z } from 'zod';
import { CommandError, ExitCode } from '../exit-codes.js';
import { Approval, Grant } from './platform-api.js';

const SCHEMA = 'reelhost.pairing/1';
const FILE_NAME = /^pairing-.+\.json$/;

const PairingRecord = z.object({
  /** The platform's origin. */
  platform: z.url(),
  keyFile: z.string(),
  publicKey: z.string(),
  caFile: z.string().optional(),
  grant: Grant.optional(),
  approval: Approval.optional(),
});
export type PairingRecord = z.infer<typeof PairingRecord>;

/** The records beside a configuration file. @throws CommandError badConfig if one cannot be read */
export function readRecords(config: string): PairingRecord[] {
  const folder = dirname(config);
  const names = existsSync(folder) ? readdirSync(folder).filter((name) => FILE_NAME.test(name)) : [];
  return names.map((name) => {
    const file = join(folder, name);
    try {
      return PairingRecord.extend({ schema: z.literal(SCHEMA) }).parse(JSON.parse(readOwnedFile(file)));
    } catch (cause) {
      const why =
        cause instanceof SyntaxError || cause instanceof z.ZodError ? 'unknown content' : (cause as Error).message;
      throw new CommandError(ExitCode.badConfig, `${file} cannot be read (${why}): move it away`, { cause });
    }
  });
}

/** @throws the error of the file system */
export function writeRecord(config: string, record: PairingRecord): void {
  makePrivateFolder(dirname(config));
  writeWhole(fileOf(config, record.platform), `${JSON.stringify({ ...record, schema: SCHEMA })}\n`, { flush: true });
}

export function removeRecord(config: string, platform: string): void {
  rmSync(fileOf(config, platform), { force: true });
  // Flush the removal. If a power cut restored the record, the next join would use the approval of a removed device.
  if (existsSync(dirname(config))) flushFolderSync(dirname(config));
}

function fileOf(config: string, platform: string): string {
  return join(dirname(config), `pairing-${new URL(platform).host.replace(/[^\w.-]/g, '_')}.json`);
}
