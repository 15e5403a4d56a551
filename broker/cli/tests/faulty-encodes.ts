/** Runs encodes in the folder `disk`, which fails on demand and holds a video of 100 frames and an older output. */
import { readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { type DiskCall, type DiskFault, FaultyDisk, Scope } from '@reelhost/fixtures/harness';
import { ChunkHost } from './chunk-host.js';

export class FaultyEncodes extends ChunkHost {
  readonly #scope = new Scope();
  disk!: FaultyDisk;
  /** The calls that the disk received during the last `run`. */
  calls: DiskCall[] = [];

  /** Mounts the disk and creates the video. The folder `backing` shows the same files, and never fails. */
  async mount(): Promise<void> {
    this.disk = await FaultyDisk.mount(this.#scope, { dir: this.path('disk') });
    symlinkSync(this.disk.backing, this.path('backing'));
    this.makeVideo('small.mp4', 4);
    // Pad the video to a constant bit rate, so that ffmpeg needs about thirty calls to read the file.
    const padded = '-c:v libx264 -g 25 -b:v 2M -minrate 2M -maxrate 2M -bufsize 100k -nal-hrd cbr -c:a copy';
    this.ffmpeg(...`-i small.mp4 ${padded} backing/in.mkv`.split(' '));
  }

  /** @returns the JSON of `reelhost run`, with its exit code */
  async run(line: string, fault?: DiskFault): Promise<{ code: unknown; id: string; error?: { message: string } }> {
    writeFileSync(this.path('backing/out.mp4'), 'old');
    await (fault === undefined ? this.disk.heal() : this.disk.fail(fault));
    const { code, out } = await this.reelhost(`run --json --replace ${line} disk/out.mp4`);
    this.calls = await this.disk.heal();
    return { ...JSON.parse(out), code };
  }

  get isReplaced(): boolean {
    return readFileSync(this.path('backing/out.mp4'), 'latin1') !== 'old';
  }

  get keptChunks(): string[] {
    const names = this.hidden('backing').flatMap((folder) => readdirSync(this.path(`backing/${folder}`)));
    return names.filter((name) => name.startsWith('chunk-'));
  }

  override async close(): Promise<void> {
    await this.#scope.close();
    await super.close();
  }
}
