/** Provides the configurations and steps for tests of the files that a watch has left. */
import { renameSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { notices, table } from './notified-owner.js';
import { eventually, type Owner } from './owner.js';

const SCRIPT = 'grep -q good "$0" && basename "$0" >> ~/runs';
export const TASK = `[[task]]\nname = "note"\ncommand = ["sh", "-c", '${SCRIPT}', "{file}"]\noutputs = []\n`;
export const WATCH = `[[watch]]\nfolder = "~/in"\ntask = "note"\nargs = { file = "{in}" }\nsettle_sec = 1\n`;
const COPY = 'basename "$0" >> ~/runs; grep -q skip "$0" || { grep -q good "$0" && cp "$0" "$1"; }';
export const COPY_TASK = `[[task]]\nname = "copy"\ncommand = ["sh", "-c", '${COPY}', "{file}", "{out}"]\n`;
export const COPY_WATCH = `${COPY_TASK}[[watch]]\nfolder = "~/in"\nout = "~/out"\ntask = "copy"\nsettle_sec = 1\n`;
export const HOST = table(['idle', 'unhealthy']) + TASK;

export const states = (owner: Owner) => notices(owner).map((line) => line.split('|')[0]);
export const move = ({ dir }: Owner, from: string, to: string) => renameSync(join(dir, from), join(dir, to));
export const untilWatch = (owner: Owner, facts: object) =>
  eventually(async () => expect((await owner.status()).watches).toMatchObject([facts]));
export const codes = async (owner: Owner) => (await owner.status()).troubles.map(({ code }) => code);

/** Pauses the host, so that its watch has one queued job and two further files. */
export async function addThreeFiles(owner: Owner) {
  await owner.ok('pause');
  for (const name of ['a', 'b', 'c']) owner.write(`in/${name}`, 'good');
  await untilWatch(owner, { left: 3, further: 2 });
}
