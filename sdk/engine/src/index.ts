/** Exports the engine client, which runs video work on the runners behind a gateway. Begin with {@link Engine}. */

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
export type { FileStore } from './files/file-store.js';
export type { FolderOptions, PublishedFile, SessionFile } from './files/folder.js';
export type { Destination, Source } from './files/places.js';
export type { Digest } from './files/transfer.js';
export type { MediaSession, OpOptions, RunOptions } from './media/media-session.js';
export type { PresetOptions, PresetResult } from './media/preset.js';
export type { Probe, ProbeStream } from './media/probe.js';
export { withCa } from './net/trust.js';
export type { SessionEvent } from './session/context.js';
export type { StageOptions } from './session/transfer-session.js';
export type { WorkOptions } from './work-options.js';
export type { CommandEnd, WorkspaceEntry, WorkspaceSession } from './workspace/workspace-session.js';
