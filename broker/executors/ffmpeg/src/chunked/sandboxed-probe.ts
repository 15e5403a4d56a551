/**
 * Runs ffprobe in the sandbox on one of the user's files. The output is streamed, and there is no time limit, because
 * listing packets can take minutes.
 */
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { StringDecoder } from 'node:string_decoder';
import type { StreamingFfprobe } from '@reelhost/chunked';
import { removeTree } from '@reelhost/daemon/fs/folder-tree';
import { TaskError } from '@reelhost/sdk';
import { TailBuffer } from '@reelhost/session-ops/core/output-tail';
import type { OpRun } from '@reelhost/session-ops/ops/op';
import { judgeArgv } from '../argv-judge.js';
import { executeChecked } from '../local/disk-failures.js';
import { NewNames } from '../local/local-names.js';
import { withTypedNames } from '../local/names.js';
import { linkFiles, prepareFolder } from '../local/work-folder.js';
import { STDERR_TAIL_BYTES } from '../ops/media-ops.js';
import type { MediaServices } from '../ops/services.js';

const NO_LIMIT = 0;
/** An exit code of this value or higher means that a signal ended the program. */
const SIGNALLED = 128;

/** Returns an ffprobe function. The last word of each argv must be the file. */
export function sandboxedProbe(cwd: string, run: OpRun<MediaServices>, checkInput: () => void): StreamingFfprobe {
  return async (typed, onStdout) => {
    const { environment, programs, sandbox } = run.services;
    const names = new NewNames(cwd);
    const file = typed.at(-1) ?? '';
    const argv = typed.with(-1, names.file(names.pathOf(file), file));
    const session = { cwd, given: names.given };
    const verdict = await judgeArgv({ tool: 'ffprobe', argv, session, version: programs.version }, run.signal);
    checkInput();
    if (verdict.verdict === 'deny') return { exitCode: 1, stderrTail: withTypedNames(verdict.message, names) };
    await run.services.prepare?.();
    const scratch = mkdtempSync(join(environment['HOME'] ?? tmpdir(), 'probe-'));
    try {
      const sessionDir = join(scratch, 'work');
      const files = prepareFolder(sessionDir, verdict, names);
      if (!sandbox.showsFiles) linkFiles(sessionDir, files);
      checkInput();
      const [decoder, log] = [new StringDecoder(), new TailBuffer(STDERR_TAIL_BYTES)];
      const sinks = {
        onStdout: (chunk: Buffer) => onStdout(decoder.write(chunk)),
        onStderr: (chunk: Buffer) => log.feed(chunk),
      };
      const execute = executeChecked({ files: verdict.model.files, nameOf: (text) => withTypedNames(text, names) });
      const { exitCode } = await execute('ffprobe', verdict.rebuild(), NO_LIMIT, { ...run, sessionDir }, sinks, {
        files,
      });
      if (exitCode >= SIGNALLED) throw new TaskError('killed', 'ffprobe was killed');
      return { exitCode, stderrTail: withTypedNames(Buffer.from(log.bytes()).toString(), names) };
    } finally {
      await removeTree(scratch);
    }
  };
}
