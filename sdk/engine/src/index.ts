/** Video work for the computers behind a gateway. Begin with {@link Engine}. */

export type { SessionEvent } from './context.js';
export { type LocalTools, localTools } from './encode/local-tools.js';
export type { EncodeOptions, EncodeProgress, EncodeRequest, EncodeResult } from './encode/request.js';
export { Engine, type EngineOptions } from './engine.js';
export {
  Cancelled,
  EngineError,
  FileDiffers,
  GatewayAway,
  MediaRejected,
  NoRunner,
  NotDeployed,
  OpFailed,
  ProgramFailed,
  Refused,
  ResultsDiffer,
  SessionLost,
  StoreFailed,
} from './errors.js';
export type { FileStore } from './file-store.js';
export type { FolderOptions, PublishedFile, SessionFile } from './folder.js';
export type { MediaSession, OpOptions, RunOptions } from './media-session.js';
export type { Destination, Source } from './places.js';
export type { PresetOptions, PresetResult } from './preset.js';
export type { Probe, ProbeStream } from './probe.js';
export type { Digest } from './transfer.js';
export type { StageOptions } from './transfer-session.js';
export { withCa } from './trust.js';
export type { WorkOptions } from './work-options.js';
export type { CommandEnd, WorkspaceEntry, WorkspaceSession } from './workspace-session.js';
