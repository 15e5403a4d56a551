/** `npm run pack -- FOLDER` writes one tarball for each public package. With --json it prints npm's report. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join, resolve } from 'node:path';
import { HOST, stage, WORKSPACES } from './pack/stage.mjs';

const destination = resolve(process.argv.slice(2).find((word) => word !== '--json') ?? 'release');
const staging = mkdtempSync(join(tmpdir(), 'reelhost-pack-'));
try {
  const folders = [];
  for (const [name, { manifest }] of WORKSPACES) {
    if (manifest.private) continue;
    const folder = join(staging, basename(name));
    stage(name, folder);
    folders.push(folder);
  }
  mkdirSync(destination, { recursive: true });
  const report = execFileSync('npm', ['pack', '--json', '--pack-destination', destination, ...folders], {
    cwd: staging,
    encoding: 'utf8',
    maxBuffer: Number.POSITIVE_INFINITY,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const tarballs = Object.values(JSON.parse(report));
  const host = tarballs.find(({ name }) => name === HOST).filename;
  const lines = tarballs.map(({ filename, size }) => `${filename}  ${Math.ceil(size / 1024)} KiB`);
  // The README's pattern serves unless it also matches an earlier tarball.
  const others = readdirSync(destination).filter((file) => /^reelhost-\d.*\.tgz$/.test(file) && file !== host);
  const isAsInReadme = destination === resolve(process.env.INIT_CWD ?? '', 'release') && others.length === 0;
  const file = isAsInReadme ? './release/reelhost-[0-9]*.tgz' : `'${join(destination, host).replaceAll("'", "'\\''")}'`;
  lines.push('', `Install the command with: npm install --global --prefix ~/.local ${file}`);
  if (others.length > 0) lines.push(`The pattern reelhost-[0-9]*.tgz also matches ${others.join(', ')}.`);
  console.log(process.argv.includes('--json') ? report : lines.join('\n'));
} finally {
  rmSync(staging, { recursive: true, force: true });
}
