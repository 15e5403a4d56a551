/**
 * Turns a copy of our template into the project that ReelBolt's AI agents expect. Those agents write `src/root.tsx`,
 * never change the entry point, import files with their extension, and look in `package.json` for the packages that
 * they may use. Each session converts its own copy, so that images of earlier releases need no rebuild.
 */

import { MAX_INLINE_BYTES } from '@reelhost/session-ops/ops/op';
import { readWhole, writeWhole } from '@reelhost/session-ops/session/whole-file';
import type { Workspace } from './box.js';

const SOURCES: Readonly<Record<string, string>> = {
  'src/index.ts': `import { registerRoot } from 'remotion';
import { Root } from './root.tsx';

registerRoot(Root);
`,
  'src/root.tsx': `import { AbsoluteFill, Composition } from 'remotion';

const Blank = () => <AbsoluteFill style={{ background: 'white' }} />;

export const Root = () => (
  <Composition id="Main" component={Blank} durationInFrames={60} fps={30} width={1280} height={720} />
);
`,
};

type Json = Record<string, object | undefined>;

/** Rewrites the template's files into the project that ReelBolt's agents expect. Call it before the first op. */
export async function imitateReelBolt(files: Workspace): Promise<void> {
  const readJson = async (path: string): Promise<Json> =>
    (await files.look(path)).exists
      ? (JSON.parse((await readWhole(await files.source(path), MAX_INLINE_BYTES)).toString()) as Json)
      : {};
  const write = async (path: string, text: string): Promise<void> =>
    writeWhole(await files.target(path), Buffer.from(text));
  const writeJson = (path: string, json: Json): Promise<void> => write(path, `${JSON.stringify(json, null, 2)}\n`);

  await files.remove('src');
  for (const [path, text] of Object.entries(SOURCES)) await write(path, text);

  const config = await readJson('tsconfig.json');
  const compilerOptions = { ...config['compilerOptions'], allowImportingTsExtensions: true, esModuleInterop: true };
  await writeJson('tsconfig.json', { ...config, compilerOptions });

  const manifest = await readJson('package.json');
  const scope = 'node_modules/@remotion';
  const scoped = (await files.look(scope)).exists ? await files.list(scope, 1) : [];
  const installed: Record<string, unknown> = {};
  for (const folder of ['node_modules/remotion', 'node_modules/zod', ...scoped.map(({ path }) => path)]) {
    const { name, version } = await readJson(`${folder}/package.json`);
    if (name !== undefined) installed[String(name)] = version;
  }
  await writeJson('package.json', {
    ...manifest,
    scripts: { ...manifest['scripts'], render: 'remotion render Main out/video.mp4' },
    dependencies: { ...manifest['dependencies'], ...installed },
  });
}
