/** Defines the target of each preset. plan/plan.ts decides how to convert a given file to it. */
import type { VideoTarget } from './plan/video.js';

/** A named encoding target. */
export interface Preset {
  readonly name: string;
  readonly purpose: string;
  /** The output's file extension, including the dot. */
  readonly extension: string;
  /** The encoders that it always needs. */
  readonly encoders: readonly string[];
  readonly video?: VideoTarget & { readonly codec: string; readonly options: readonly string[] };
  /** How audio is encoded. The mode `aac` keeps only the default track, and the others keep all. */
  readonly audio:
    | { readonly mode: 'aac'; readonly kbps: number; readonly surround: boolean }
    | { readonly mode: 'pcm' | 'lossless' };
  readonly keeps: readonly ('subtitles' | 'attachments' | 'cover' | 'location')[];
}

const H264 = { codec: 'h264', pixelFormat: 'yuv420p', toSdr: true, deinterlace: true } as const;

/** All presets. */
export const PRESETS: readonly Preset[] = [
  {
    name: 'web-1080p',
    purpose: 'for web pages, phones and mail: plays everywhere (H.264, MP4)',
    extension: '.mp4',
    encoders: ['libx264', 'aac'],
    video: { ...H264, fit: [1920, 1080], options: '-c:v libx264 -preset fast -crf 22'.split(' ') },
    audio: { mode: 'aac', kbps: 160, surround: false },
    keeps: [],
  },
  {
    name: 'small-720p',
    purpose: 'for chats and slow connections: a much smaller file (H.264, MP4)',
    extension: '.mp4',
    encoders: ['libx264', 'aac'],
    video: { ...H264, fit: [1280, 720], options: '-c:v libx264 -preset medium -crf 24'.split(' ') },
    audio: { mode: 'aac', kbps: 128, surround: false },
    keeps: [],
  },
  {
    name: 'archive-h265',
    purpose: 'to keep: full resolution, HDR, all audio and subtitle tracks (H.265 10 bit, MKV)',
    extension: '.mkv',
    encoders: ['libx265'],
    video: {
      codec: 'hevc',
      pixelFormat: 'yuv420p10le',
      toSdr: false,
      // Deinterlace, because players do not deinterlace H.265. Make a frame from each field, so no motion is lost.
      deinterlace: 'fields',
      timing: 'exact',
      options: '-c:v libx265 -preset medium -crf 22'.split(' '),
    },
    audio: { mode: 'lossless' },
    keeps: ['subtitles', 'attachments', 'cover', 'location'],
  },
  {
    name: 'edit-proxy',
    purpose: 'for smooth editing: large files that are cheap to decode (ProRes Proxy, MOV)',
    extension: '.mov',
    encoders: ['prores_ks', 'pcm_s16le'],
    video: {
      codec: 'prores',
      pixelFormat: 'yuv422p10le',
      // Keep the original's colours and interlacing, because a video editor treats the proxy as it treats the original.
      toSdr: false,
      deinterlace: false,
      timing: 'constant',
      fit: [1920, 1080],
      options: '-c:v prores_ks -profile:v 0 -vendor apl0'.split(' '),
    },
    audio: { mode: 'pcm' },
    keeps: ['location'],
  },
  {
    name: 'audio',
    purpose: 'audio only (AAC, M4A)',
    extension: '.m4a',
    encoders: ['aac'],
    audio: { mode: 'aac', kbps: 192, surround: true },
    keeps: ['cover'],
  },
];
