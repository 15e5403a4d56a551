/**
 * Prepares the runtime image while it is built: brings Remotion, and puts everything where a workspace looks for it.
 *
 * A workspace begins as a copy of /opt/reelhost/workspace. Its node_modules is a real folder, because Remotion writes
 * there, with one link for each package. So no package is copied.
 */
import { spawnSync } from 'node:child_process';
import { appendFileSync, existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname } from 'node:path';

const HOME = '/opt/reelhost';
const PACKAGES = `${HOME}/node_modules`;
const TEMPLATE = `${HOME}/workspace`;
const BROWSER = '/usr/bin/chromium-headless-shell';
/** The oldest that the tests build. Some older ones change their own files, which are read-only here. */
const OLDEST_REMOTION = '4.0.500';
const BOX_USER = 10_001;
const [tested, requested] = process.argv.slice(2);
const version = requested || tested;
const require = createRequire(`${PACKAGES}/@remotion/renderer/package.json`);

function fail(message) {
  console.error(message);
  process.exit(1);
}

const manifest = JSON.parse(readFileSync(`${TEMPLATE}/package.json`, 'utf8'));
const isInBase = existsSync(`${PACKAGES}/@remotion/cli`);
if (!isInBase) {
  const others = Object.entries(manifest.dependencies).map(([name, range]) => `${name}@${range}`);
  const wanted = [`remotion@${version}`, `@remotion/cli@${version}`, ...others];
  const options = ['--prefix', HOME, '--save-exact', '--ignore-scripts', '--no-audit', '--no-fund'];
  const { status } = spawnSync('npm', ['install', ...options, ...wanted], { stdio: 'inherit' });
  if (status !== 0) fail(`npm could not install Remotion ${version}`);
}

const installed = require('./package.json').version;
if (isInBase && requested && requested !== installed)
  fail(`the base already has Remotion ${installed}; for ${requested}, remove ${PACKAGES} from it`);
if (installed.localeCompare(OLDEST_REMOTION, 'en', { numeric: true }) < 0)
  fail(`Remotion ${installed} is too old; use ${OLDEST_REMOTION} or newer, such as ${tested}`);

mkdirSync(`${TEMPLATE}/node_modules`);
for (const name of readdirSync(PACKAGES))
  if (!['.package-lock.json', '.cache', '.remotion'].includes(name))
    symlinkSync(`${PACKAGES}/${name}`, `${TEMPLATE}/node_modules/${name}`);

// Remotion looks for its browser below the current project, and downloads one unless VERSION names what it expects.
process.chdir(TEMPLATE);
const fetcher = require('./dist/browser/BrowserFetcher.js');
const chromeMode = 'headless-shell';
const { executablePath, folderPath } = fetcher.getRevisionInfo(chromeMode);
mkdirSync(dirname(executablePath), { recursive: true });
symlinkSync(BROWSER, executablePath);
// Older versions expect TESTED_VERSION.
const expected = fetcher.getExpectedVersion?.({ version: null, chromeMode, platform: basename(folderPath) });
writeFileSync(`${dirname(folderPath)}/VERSION`, expected ?? fetcher.TESTED_VERSION);

// Older versions have another name for the template's rspack setting.
if (!('setRspack' in require('@remotion/cli/config').Config)) {
  const config = readFileSync('remotion.config.ts', 'utf8');
  writeFileSync('remotion.config.ts', config.replace('setRspack', 'setExperimentalRspackEnabled'));
}

// Some programs fail when their user has no name.
if (!readFileSync('/etc/passwd', 'utf8').includes(`:${BOX_USER}:`))
  appendFileSync('/etc/passwd', `box:x:${BOX_USER}:${BOX_USER}::/tmp:/bin/sh\n`);
