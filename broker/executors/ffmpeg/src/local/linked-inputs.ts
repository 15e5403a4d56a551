/**
 * Lets a command read its inputs when its work folder cannot hold symbolic links, as on exFAT, FAT and many shares.
 * Every sandbox except bubblewrap, which mounts the inputs, needs links to them. In this case the links go into a
 * temporary folder of the host, and the command's input paths are rewritten to point there. The work folder stays
 * beside the output, so the output needs no space on another disk.
 */
import { rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { isGraphOption } from '../core/argv/graph-options.js';
import type { CommandModel, ModelOption } from '../core/argv/model.js';
import { columnsFor } from '../core/argv/version.js';
import { type GraphNames, renameInGraph } from './graph-names.js';

const JOINED = 'concat:';

/**
 * Whether the folder can hold symbolic links. It creates one to find out, because some FUSE and SMB mounts support them
 * and others do not.
 */
export function holdsLinks(folder: string): boolean {
  const trial = join(folder, '.reelhost-link');
  try {
    symlinkSync(folder, trial);
  } catch {
    return false;
  }
  rmSync(trial);
  return true;
}

/**
 * Returns the command with its input paths moved below the folder `links`. Concat lists and playlists need no change,
 * because their entries are relative.
 */
export function withLinkedInputs(model: CommandModel, links: string | undefined, version: string): CommandModel {
  if (links === undefined) return model;
  const linked = (name: string): string => (name === '' || name.startsWith('pipe:') ? name : join(links, name));
  const names: GraphNames = { input: linked, folder: linked, output: (name) => name };
  const inGraph = (graph: string): string => renameInGraph(graph, names, columnsFor(version));
  const inOption = (option: ModelOption): ModelOption => {
    const [word = '', value = ''] = option.words;
    if (isGraphOption(word)) return { ...option, words: [word, inGraph(value)] };
    return option.name === 'attach' ? { ...option, words: [word, linked(value)] } : option;
  };
  const inInput = (name: string, kind: string): string => {
    if (kind === 'lavfi') return inGraph(name);
    return name.startsWith(JOINED) ? JOINED + name.slice(JOINED.length).split('|').map(linked).join('|') : linked(name);
  };
  const files = model.files.map((file) => ({
    ...file,
    name: file.role === 'input' ? inInput(file.name, file.kind) : file.name,
    options: file.options.map(inOption),
  }));
  return { ...model, global: model.global.map(inOption), files };
}
