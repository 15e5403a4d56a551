/** Suggests the commands that install a usable ffmpeg or sandbox. Tests pass a folder as `root`, in place of `/`. */
import { familyOf, INSTALLERS } from '@reelhost/session-ops/sandbox/advice';

export { sandboxAdvice } from '@reelhost/session-ops/sandbox/advice';

/** How to get a full ffmpeg. Homebrew's `ffmpeg` lacks libass, and Fedora's `ffmpeg-free` lacks x264 and x265. */
export function installHint(platform: NodeJS.Platform = process.platform, root = ''): string {
  if (platform === 'darwin')
    return 'install it with "brew install ffmpeg-full && brew link --force --overwrite ffmpeg-full"';
  const family = familyOf(root);
  if (family === undefined)
    return 'install ffmpeg 4.4 or newer, built with libx264, libx265, libass and libfreetype, and put it on PATH';
  if (family === 'fedora')
    return 'enable RPM Fusion, then install its ffmpeg with "sudo dnf install --allowerasing ffmpeg"';
  return `install it with "${INSTALLERS[family]} ffmpeg"`;
}
