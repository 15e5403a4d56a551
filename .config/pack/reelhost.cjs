#!/usr/bin/env node
'use strict';
/** The command of the root package: the build of a checkout, or the host that prepare.mjs has laid out. */
const { existsSync } = require('node:fs');
const { join } = require('node:path');

const built = ['broker/cli', '.release/node_modules/reelhost']
  .map((folder) => join(__dirname, '../..', folder))
  .find((folder) => existsSync(join(folder, 'dist/bundle.cjs')));
if (built === undefined) {
  console.error('reelhost is not built: run "npm ci" in a checkout, or install it again with --ignore-scripts=false');
  process.exit(78);
}
require(join(built, 'bin/reelhost.js'));
