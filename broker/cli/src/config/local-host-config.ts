/** What marks a host that a command has started. See local-host.ts. */

/** Stands for the name of the file, in logs and in `up.status.json`. */
export const LOCAL_HOST = 'reelhost run';
/** Its `idle_stop_sec` unless the owner sets one, as for `[bridge] standby`, and the one that `setup` writes. */
export const IDLE_STOP_SEC = 60;
/** Its configuration, and the first one of `setup`. Only jobs of the person at this computer get the graphics processor. */
export const LOCAL_HOST_CONFIG = '[[executor]]\nname = "ffmpeg"\ngpu = "local"\n';
