/** Defines the name and the defaults of a host that a command starts on demand. See client/host/local-host.ts. */

/** Replaces the configuration file's name in logs and in `up.status.json`, and so identifies an on-demand host. */
export const LOCAL_HOST = 'reelhost run';
/**
 * The default `idle_stop_sec` of an on-demand host, and of a host with `[bridge] standby`. `setup` writes this value
 * too.
 */
export const IDLE_STOP_SEC = 60;
/** The default configuration of an on-demand host, which `setup` also starts from. Only local jobs may use the GPU. */
export const LOCAL_HOST_CONFIG = '[[executor]]\nname = "ffmpeg"\ngpu = "local"\n';
