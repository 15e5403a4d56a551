/** The `prepack` script of packages whose plain tarball would ask the registry for unpublished names. */
console.error('This package needs others of this repository: run "npm run pack -- release" in its root instead.');
process.exitCode = 1;
