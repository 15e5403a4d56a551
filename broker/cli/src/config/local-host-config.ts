/** Defines the name and the defaults of a host that a command starts on demand. See client/host/local-host.ts. */

/**
 * The text that an on-demand host has in place of its configuration file's path, in logs and in `up.status.json`.
 * Commands recognise an on-demand host by it.
 */
export const LOCAL_HOST = 'reelhost run';
/**
 * The default `idle_stop_sec` of an on-demand host, and of a host with `[bridge] standby`. `setup` writes this value
 * too.
 */
export const IDLE_STOP_SEC = 60;
/** The default configuration of an on-demand host, which `setup` also starts from. Only local jobs may use the GPU. */
export const LOCAL_HOST_CONFIG = '[[executor]]\nname = "ffmpeg"\ngpu = "local"\n';
