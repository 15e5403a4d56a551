/** Exports pure functions about media files and ffmpeg. Nothing here starts a process or reads a file. */

export { type Capabilities, frameSyncOption } from './capabilities.js';
export { damageIn } from './damage.js';
export { failureReason } from './failure-reason.js';
export { fileArgument } from './file-argument.js';
export { MediaError, type MediaErrorCode } from './media-error.js';
export type { Notice } from './notice.js';
export { TEXT_SUBTITLES } from './plan/extras.js';
export { DISPOSITIONS, LOGGING, type Plan, type PlanRequest, planPreset } from './plan/plan.js';
export { planVideo, type VideoPlan, type VideoTarget } from './plan/video.js';
export { PRESETS, type Preset } from './presets.js';
export { probeCopiedAudio } from './probe/copied-audio.js';
export { type Ffprobe, probeMedia, probeOutput } from './probe/probe.js';
export type { Probe } from './probe/result.js';
export { isCover, numberOf, type Stream, tagOf, tracksOf } from './probe/streams.js';
export { explainStoreAnswer, isTransientStoreAnswer } from './store-answer.js';
export { inputFault, verifyOutput } from './verify/verify.js';
