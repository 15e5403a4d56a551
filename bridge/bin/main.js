'use strict';
exports.run = require('../dist/bundle.cjs').run;
