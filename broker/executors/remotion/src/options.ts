/** Declares the options of this executor besides those of every session executor. */
import { anyText, type OptionTable, oneOf, wholeNumber } from '@reelhost/session-ops/options';

/** The name that `reelhost runtime build` gives the image. */
export const IMAGE = 'reelhost-remotion';

export const OPTIONS = {
  engine: {
    value: 'SOCKET',
    help: 'the socket of Docker or Podman (default: DOCKER_HOST, else auto-detected)',
    variable: 'DOCKER_HOST',
    read: anyText,
  },
  image: { value: 'NAME', help: 'the runtime image', initial: IMAGE, variable: 'REELHOST_IMAGE', read: anyText },
  'platform-url': {
    value: 'URL',
    help: "the ReelBolt platform that the host is paired with (reelhost up sets it):\nRemotion is then offered only with ReelBolt's image",
    read: anyText,
  },
  'allow-own-image': {
    value: 'yes|no',
    help: "on a paired host, also use the image of reelhost runtime build, which\nlacks ReelBolt's packages and fonts",
    initial: 'no',
    read: oneOf('yes', 'no'),
  },
  'session-quota-bytes': {
    value: 'N',
    help: "size of a workspace on the engine's disk, temporary files included",
    initial: String(8 * 1024 ** 3),
    read: wholeNumber(16 * 1024 ** 2),
  },
  'session-max-files': {
    value: 'N',
    help: 'maximum number of files and folders of a workspace',
    initial: '50000',
    read: wholeNumber(1_000),
  },
  'disk-reserve-bytes': {
    value: 'N',
    help: "free space on the engine's disk that no session may use",
    initial: String(1024 ** 3),
    read: wholeNumber(0),
  },
  'op-memory-bytes': {
    value: 'N',
    help: 'memory of one command (default: 2 GiB; on a paired host 4 GiB,\nat most 80 % of the memory)',
    read: wholeNumber(64 * 1024 ** 2),
  },
  'op-processes': {
    value: 'N',
    help: 'maximum number of processes and threads of one command\n(default: 256, or 512 on a paired host, plus 64 per CPU)',
    read: wholeNumber(16),
  },
  'stall-sec': {
    value: 'N',
    help: 'how long a render may run without a new frame',
    initial: '180',
    read: wholeNumber(1, 86_400),
  },
} as const satisfies OptionTable;
