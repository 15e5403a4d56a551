/**
 * Lists the options, filters and formats that a local job may use but a gateway's job may not. They are allowed because
 * the user wrote the command, so only the media is untrusted. Every file must still be known before ffmpeg starts,
 * because the sandbox exposes only known files. Nothing on these lists opens the network.
 */
import { FILE_OPTIONS, type FileUse } from './filter-review.js';
import { type OptionRule, tableFrom } from './option-policy.js';

/** `typed`: the user named the inputs. `found`: they came from a watched folder, so playlists are not followed. */
export type LocalMode = 'typed' | 'found';

/** The additional options of local jobs. They take precedence over the lists of allowed and refused options. */
export const LOCAL_OPTIONS: ReadonlyMap<string, OptionRule> = tableFrom(
  [
    { values: { 'write-file': 'vstats_file progress', number: 'vstats_version' }, global: true, specifier: false },
    {
      values: {
        'read-file': 'attach',
        'write-file': 'stats_enc_pre stats_enc_post stats_mux_pre',
        'params-with-stats': 'x264-params x264opts x265-params',
        text:
          'allowed_extensions allowed_segment_extensions extension_picky ' +
          'target strftime strftime_mkdir ts_from_file hls_base_url segment_list_entry_prefix utc_timing_url ' +
          'stats_enc_pre_fmt stats_enc_post_fmt stats_mux_pre_fmt dump_separator tune vb vprofile aprofile vlevel',
      },
      global: false,
      specifier: true,
    },
  ],
  [{ names: 'vstats debug_ts benchmark_all dump hex', global: true, specifier: false }],
);

/** Matches `stats=FILE`, which names the two-pass log in the parameters of x264 and x265. */
export const STATS_PARAMETER = /(?<=^|:)stats=([^:'\\]+)/g;

/** The output names that are streams or devices instead of files. */
export const STREAM_OUTPUTS: ReadonlySet<string> = new Set(['-', 'pipe:1', 'pipe:2', '/dev/null']);

/**
 * Additional demuxers for a local input that the user named without -f: raw formats that ffmpeg picks by extension, and
 * rare formats. None of them opens another file.
 */
export const LOCAL_DEMUXERS = 'rawvideo,s16le,alaw,mulaw,g722,dsf,iff,mpc,mpc8,shn,swf,nsv,dtshd,aa,dhav,bink,dds_pipe';

type Uses = Readonly<Record<string, FileUse>>;

const LOCAL_FILTERS: Readonly<Record<string, Uses>> = {
  arnndn: { model: 'read', m: 'read' },
  asendcmd: { filename: 'read', f: 'read', commands: 'text', c: 'text' },
  deshake: { filename: 'write' },
  libvmaf: { log_path: 'write', model_path: 'read', log_fmt: 'text', pool: 'text', model: 'text', feature: 'text' },
  loudnorm: { stats_file: 'write-or-stdout' },
  nnedi: { weights: 'read' },
  removelogo: { filename: 'read-media', f: 'read-media' },
  sendcmd: { filename: 'read', f: 'read', commands: 'text', c: 'text' },
  signature: { filename: 'write' },
  sofalizer: { sofa: 'read', speakers: 'text' },
  vmafmotion: { stats_file: 'write-or-stdout' },
};

/** The options of a filter that name files in a local job; undefined if it has none. */
export function localFileOptions(filter: string): Uses | undefined {
  return [LOCAL_FILTERS, FILE_OPTIONS].find((table) => Object.hasOwn(table, filter))?.[filter];
}

/** Splits one target of the tee muxer, `[f=mpegts]out.ts`. */
export function splitTeeTarget(target: string): { options: string; name: string } {
  const end = target.startsWith('[') ? target.indexOf(']') + 1 : 0;
  return { options: target.slice(0, end), name: target.slice(end) };
}
