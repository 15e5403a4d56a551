/** Exports frame-exact chunked encoding with plain ffmpeg. Nothing here starts a process or reads a file. */
export type { Chunk } from './boundaries.js';
export { frameCount } from './clock.js';
export { readCommand } from './command.js';
export { NotChunkable } from './not-chunkable.js';
export type { StreamingFfprobe } from './packets.js';
export { type ChunkPlan, type ChunkRequest, MIN_CHUNK_SEC, planChunks } from './plan.js';
export type { FinishedChunk } from './results.js';
export { type Attempt, type ChunkRunner, encodeChunks, type ScheduleOptions } from './schedule.js';
export { audioArgv, concatList, cutArgv, type EncodedChunk, encodeArgv, joinArgv } from './steps.js';
export { verifyChunk, verifyJoined, verifyPart } from './verify.js';
