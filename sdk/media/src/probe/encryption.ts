/** Recognises encrypted files. ffmpeg decodes them to noise, and logs that as damage. */
import { MediaError } from '../media-error.js';
import type { Probe } from './result.js';
import { type SideData, tagOf } from './streams.js';

/** The codec tags of Common Encryption, FairPlay and Audible. */
const ENCRYPTED_TAG = /^(?:enc[av]|drm[is]|aavd)$/;
/** Matches what the MP4 and ASF demuxers log about an encrypted file. */
export const ENCRYPTION_LOGGED = /\] (?:DRM protected stream|hit EOF while reading sub-sample encryption info)/;

/** Rejects an encrypted file. @throws MediaError input_unsupported */
export function refuseEncrypted({ label, streams, packets, lastPackets = [], isAudioEncrypted, log }: Probe): void {
  const isEncrypted =
    isAudioEncrypted ||
    ENCRYPTION_LOGGED.test(log) ||
    streams.some(
      ({ codec_tag_string = '', tags }) => ENCRYPTED_TAG.test(codec_tag_string) || tagOf(tags, 'enc_key_id'),
    ) ||
    // Check the last packets too, because streaming services leave the first seconds unencrypted. Only if those packets
    // are unknown, fall back on the encryption side data of the streams, such as the header's key ids.
    hasEncryptionData([...packets, ...lastPackets]) ||
    (lastPackets.length === 0 && hasEncryptionData(streams));
  if (isEncrypted) throw encrypted(label);
}

/** Whether one of these packets or streams has side data about encryption. */
export function hasEncryptionData(items: readonly { readonly side_data_list?: readonly SideData[] }[]): boolean {
  return items.some(({ side_data_list = [] }) =>
    side_data_list.some((data) => String(data['side_data_type']).startsWith('Encryption')),
  );
}

/** Returns the error for an encrypted file, which `--allow-damaged` does not override. */
export function encrypted(label: string): MediaError {
  return new MediaError(
    'input_unsupported',
    `${label} is encrypted (DRM) and cannot be encoded; use an unencrypted copy`,
  );
}
