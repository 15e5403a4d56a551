'use strict';
module.exports = require('../dist/bundle.cjs');
