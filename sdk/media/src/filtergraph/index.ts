/** Reads filtergraphs and quoted strings as ffmpeg does. */
export { FILE_OPTIONS, type FileUse, mapArguments } from './files.js';
export { type GraphFilter, MAX_GRAPH_CHARACTERS, parseGraph } from './filtergraph.js';
export { type Cursor, type Pair, readToken } from './token.js';
