'use strict';
const { run, FFMPEG_EXECUTOR } = require('../dist/bundle.cjs');

module.exports = { run, FFMPEG_EXECUTOR };
