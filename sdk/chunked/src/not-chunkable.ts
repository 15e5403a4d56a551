/** Reports that an encode cannot be chunked. The message says why, as a clause: "the filter fps changes the frames". */
export class NotChunkable extends Error {
  override readonly name = 'NotChunkable';
}
