/** How to install or update reelhost, which is in no registry. A test compares this text with the guide. */
export const INSTALL_HINT =
  'in a checkout of reelhost, run: npm ci && npm run pack -- release && npm install --global --prefix ~/.local ./release/reelhost-[0-9]*.tgz';
