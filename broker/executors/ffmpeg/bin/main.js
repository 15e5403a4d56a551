'use strict';
const { run, FFMPEG_EXECUTOR } = require('../dist/bundle.cjs');
const { TASKS } = require('../dist/deprecated.js');

module.exports = { run, FFMPEG_EXECUTOR, TASKS };
