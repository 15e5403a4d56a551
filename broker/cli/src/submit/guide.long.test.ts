/**
 * docs/guides/publish-videos.md and the scripts of docs/reference/steps.md, run as printed. Only the speech model is a
 * stand-in: a module named `transformers`.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, readlinkSync, rmSync, statSync } from 'node:fs';
import { extname, join } from 'node:path';
import { descendantsOf, docBlocks, killDescendants, repositoryRoot, requires } from '@reelhost/fixtures/harness';
import { expect, it, onTestFinished } from 'vitest';
import { eventually } from '../../tests/owner.js';
import { User } from '../../tests/user.js';

/** It reads the real audio, records its call, and blocks while the file `hold-text` exists. */
const MODEL = `import os, time, wave

def pipeline(task, model):
    def listen(path, return_timestamps):
        with wave.open(path) as audio:
            seconds = round(audio.getnframes() / audio.getframerate())
            heard = f" {seconds} s at {audio.getframerate()} Hz"
        with open("calls", "a") as calls:
            calls.write("text\\n")
        while os.path.exists("hold-text"):
            time.sleep(0.05)
        return {"chunks": [{"timestamp": (0.0, 1.25), "text": heard}, {"timestamp": (3661.5, None), "text": " Tschüs"}]}
    return listen
`;
/** Takes the place of the SDK in the run by hand: it calls the handler with the `NAME=VALUE` arguments. */
const DIRECT_CALL = `import sys

class Executor:
    def task(self, name, idempotent):
        return lambda handler: handler(dict(pair.split("=") for pair in sys.argv[1:]), None)

    def run(self):
        pass
`;
const SUBTITLES = '1\n00:00:00,000 --> 00:00:01,250\n2 s at 16000 Hz\n\n2\n01:01:01,500 --> 01:01:06,500\nTschüs\n\n';

const blocks = ['docs/guides/publish-videos.md', 'docs/reference/steps.md'].flatMap(docBlocks);
const block = (name: string) => blocks.find((one) => one.name === name).text;

/** A user who has saved the guide's files, and has a video. */
class Reader extends User {
  constructor(seconds = 2) {
    super();
    for (const { name, text } of blocks) if (name.includes('.')) this.write(name, text);
    // PYTHONPATH stands for `pip install`.
    const python = this.tool('python3', '-c', 'import sys; print(sys.executable)');
    const modules = `${repositoryRoot()}/sdk/python/src:${this.dir}/model`;
    this.write('bin/python3', `#!/bin/sh\nPYTHONPATH='${modules}' exec '${python}' -B "$@"\n`, 0o700);
    this.write('model/transformers.py', MODEL);
    const rsync = this.tool('sh', '-c', 'command -v rsync');
    const held = 'echo upload >>calls; while [ -e hold-upload ]; do sleep 0.05; done';
    this.write('bin/rsync', `#!/bin/sh\n${held}\nexec '${rsync}' "$@"\n`, 0o700);
    const sources = `testsrc2=s=64x36:r=5:d=${seconds}[out0];sine=d=${seconds}[out1]`;
    this.tool('ffmpeg', '-v', 'error', '-f', 'lavfi', '-i', sources, 'talk.mov');
    onTestFinished(async () => {
      // The shell of the guide's background `up` does not pass a signal on.
      await this.run('stop', '--now', '--wait');
      await this.leave();
    }, 90_000);
  }

  tool(program: string, ...args: string[]) {
    return execFileSync(program, args, { cwd: this.dir, encoding: 'utf8' }).trim();
  }

  path(name: string) {
    return join(this.dir, name);
  }

  read(name: string) {
    return readFileSync(this.path(name), 'utf8');
  }

  /** Lets `publish.sh` first try a GPU that no host has. ffmpeg then leaves an empty output. */
  addFallback() {
    const gpu = 'reelhost submit --step gpu -- ./gpu-encode "$1" "$2.mp4" ||\n';
    this.write(
      'publish.sh',
      block('publish.sh').replace(/^(?=reelhost run +--step encode)/m, () => gpu),
    );
    const held = 'echo gpu >>calls; while [ -e hold-gpu ]; do sleep 0.05; done';
    const encode = 'exec ffmpeg -y -i "$1" -c:v h264_nvenc -gpu 99 "$2"';
    for (const folder of ['.', 'by-hand']) this.write(`${folder}/gpu-encode`, `#!/bin/sh\n${held}\n${encode}\n`, 0o700);
  }

  /** Runs the commands of `publish.sh` without reelhost, in the folder `by-hand`. */
  publishByHand() {
    const commands = this.read('publish.sh')
      .replace(/^reelhost .*? -- /gm, '')
      .replace(/^reelhost .*? transcribe /m, 'python3 -B transcribe.py ');
    expect(commands).not.toContain('reelhost');
    this.write('by-hand/transcribe.py', block('transcribe.py'));
    this.write('by-hand/transformers.py', MODEL);
    this.write('by-hand/reelhost.py', DIRECT_CALL);
    this.tool('bash', '-ec', `exec 2>&1; cd by-hand; mkdir work library\n${commands}`, '-', '../talk.mov', 'work/talk');
  }

  /** With `-re` an encode lasts as long as the video, so a kill can meet it. The output is the same. */
  slowDownFfmpeg() {
    const insert = 'for word; do shift; set -- "$@" "$word"; [ "$word" != ffmpeg ] || set -- "$@" -re; done';
    this.write('bin/reelhost', this.read('bin/reelhost').replace(/^exec /m, `${insert}\nexec `));
  }

  checksums(folder: string) {
    return this.tool('sh', '-c', 'cd "$0" && find . -type f -exec sha256sum {} +', folder).split('\n').sort();
  }

  /** Runs a script that ends with a host in its background. */
  host(script: string) {
    return this.spawn('sh', '-euc', `${script}\nwait`);
  }

  calls(...expected: string[]) {
    return eventually(() => expect(this.read('calls').trim().split('\n')).toEqual(expected));
  }

  /** Changes when ffmpeg makes one of its outputs again. */
  stamps() {
    return ['work/talk.mp4', 'work/talk.wav'].map((name) => statSync(this.path(name)).mtimeMs);
  }

  async onlyJob() {
    const { jobs } = JSON.parse(await this.ok('jobs', '--json'));
    expect(jobs).toHaveLength(1);
    return jobs[0];
  }

  streams(file: string) {
    const entries = 'stream=codec_name,height,nb_read_frames';
    return this.tool('ffprobe', '-v', 'error', '-count_frames', '-show_entries', entries, '-of', 'csv=p=0', file);
  }

  expectPublished(name: string) {
    expect(this.streams(`library/${name}.mp4`)).toMatch(/^h264,36,10\naac,\d+$/);
    expect(this.read(`library/${name}.srt`)).toBe(SUBTITLES);
  }
}

/** The open files of each libx264 or audio encode below a process that reads a .mov. Throws if a process ends meanwhile. */
function filesOfFfmpeg(parent: number) {
  return descendantsOf(parent)
    .filter((pid) => readlinkSync(`/proc/${pid}/exe`).endsWith('/ffmpeg'))
    .filter((pid) => !readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('h264_nvenc'))
    .map((pid) => readdirSync(`/proc/${pid}/fd`).map((fd) => readlinkSync(`/proc/${pid}/fd/${fd}`)))
    .filter((files) => files.some((file) => file.endsWith('.mov')))
    .flat();
}

const isPossible = requires('linux', 'python', 'system-ffmpeg', 'program:rsync');
/** The guide's tasks in a chain, in a batch and in a watch. */
const OTHER_WAYS = `audio=$(reelhost run --detach -- ffmpeg -i late.mov -vn late.wav)
text=$(reelhost submit transcribe audio=late.wav out=late.srt --after "$audio")
printf '{"file":"%s.mov","out":"work/%s"}\\n' late one talk two | reelhost submit publish --jsonl - --priority -1 --wait
reelhost watch recordings --task transcribe --args '{"audio":"{in}","out":"{out}.srt"}' --out texts --ext wav --once
reelhost wait "$text"`;
const RESTART = 'reelhost up --config reelhost.toml &';

it.runIf(isPossible)(
  'after a kill of the whole host in each step, the pipeline with a fallback ends with the files of a run by hand',
  async () => {
    const user = new Reader(6);
    user.addFallback();
    user.publishByHand();
    user.slowDownFfmpeg();
    user.write('hold-text');
    user.write('hold-upload');
    user.write('hold-gpu');
    const start = user.host(block('start'));
    await user.calls('gpu');
    killDescendants(start.child.pid);
    await start.ended;

    // The failure of `gpu` is replayed only once `encode` has succeeded.
    const gpu = ['gpu', 'gpu', 'gpu'];
    rmSync(user.path('hold-gpu'));
    for (const output of ['talk.mp4', 'talk.wav']) {
      const { child, ended } = user.host(RESTART);
      await eventually(() => expect(filesOfFfmpeg(child.pid).map(extname)).toContain(extname(output)));
      killDescendants(child.pid);
      await ended;
      expect(statSync(user.path(`work/${output}`), { throwIfNoEntry: false })?.size ?? 0).toBe(0);
    }
    const encodedAt = statSync(user.path('work/talk.mp4')).mtimeMs;

    const first = user.host(RESTART);
    await user.calls(...gpu, 'text');
    const stamps = user.stamps();
    expect(stamps[0]).toBe(encodedAt);
    const { id } = await user.onlyJob();
    expect(await user.ok('jobs')).toMatch(/talk\.mov .* step text/);
    killDescendants(first.child.pid);
    await first.ended;
    expect(existsSync(user.path('work/talk.srt'))).toBe(false);

    rmSync(user.path('hold-text'));
    const second = user.host(RESTART);
    await user.calls(...gpu, 'text', 'text', 'upload');
    killDescendants(second.child.pid);
    await second.ended;

    rmSync(user.path('hold-upload'));
    await user.host(RESTART).says('broker.ready');
    await user.ok('wait', id);
    expect(user.streams('library/talk.mp4')).toMatch(/^h264,36,30\naac,\d+$/);
    expect(user.checksums('library')).toEqual(user.checksums('by-hand/library'));
    // After a kill, nothing tells the task's own half-made file from a user's correction, so the watch keeps a copy.
    const results = user.checksums('work').filter((line) => !line.includes('./.reelhost-kept-'));
    expect(results).toEqual(user.checksums('by-hand/work'));
    await user.calls(...gpu, 'text', 'text', 'upload', 'upload');
    expect(user.stamps()).toEqual(stamps);
    expect(await user.onlyJob()).toMatchObject({ id, state: 'done' });
    expect(await user.ok('jobs', id)).toMatch(/encode.*audio.*text.*upload/s);
  },
  400_000,
);

it.runIf(isPossible)(
  'a retry repeats only the failed step, and the other examples work',
  async () => {
    const user = new Reader();
    user.write('hold-upload');
    user.host(block('start'));
    await user.calls('text', 'upload');
    const { id } = await user.onlyJob();
    const stamps = user.stamps();
    // rsync cannot copy into a file.
    rmSync(user.path('library'), { recursive: true });
    user.write('library');
    rmSync(user.path('hold-upload'));
    expect((await user.run('wait', id)).code).not.toBe(0);
    rmSync(user.path('library'));
    await user.ok('retry', id);
    await user.ok('wait', id);
    user.expectPublished('talk');
    await user.calls('text', 'upload', 'upload');
    expect(user.stamps()).toEqual(stamps);
    expect(await user.onlyJob()).toMatchObject({ id, state: 'done' });

    await user.ok('submit', '--wait', '--', 'sh', '-ec', block('side-by-side'), 'sh', 'talk.mov', 'both');
    expect(user.streams('both-small.mp4')).toMatch(/^h264,360,10\n/);
    expect(user.streams('both.m4a')).toMatch(/^aac,\d+$/);

    await user.ok('submit', '--wait', '--', 'sh', '-ec', block('fallback'), 'sh', 'talk.mov', 'either');
    expect(user.streams('either.mp4')).toMatch(/^h264,36,10\n/);

    const gather = await user.ok('submit', '--', 'sh', '-ec', block('gather'), 'sh', 'late.mov', 'talk.mov');
    expect((await user.run('wait', gather)).code).toBe(1);
    user.tool('cp', 'talk.mov', 'late.mov');
    await user.ok('retry', gather, '--wait');
    expect(user.tool('tar', 'tf', 'audio.tar')).toBe('late.mov.flac\ntalk.mov.flac');

    mkdirSync(user.path('recordings'));
    user.tool('cp', 'work/talk.wav', 'recordings/');
    const { code, err } = await user.spawn('sh', '-euc', OTHER_WAYS).ended;
    expect(code, err).toBe(0);
    expect(user.read('late.srt')).toBe(SUBTITLES.replace('16000', '44100'));
    user.expectPublished('one');
    user.expectPublished('two');
    expect(user.read('texts/talk.srt')).toBe(SUBTITLES);

    const early = await user.ok('submit', 'transcribe', 'audio=absent.wav', 'out=absent.srt');
    const copy = await user.ok('submit', '--after', early, '--', 'cp', 'absent.srt', 'copy.srt');
    expect((await user.run('wait', copy)).err).toContain('dependency_failed');
    const shown = (await user.run('jobs', early)).out;
    expect(shown).toMatch(/Traceback.*transcribe\.py.*FileNotFoundError/s);
    expect(shown.match(/^Traceback/gm)).toHaveLength(1);
    user.tool('cp', 'work/talk.wav', 'absent.wav');
    await user.ok('retry', early);
    await user.ok('wait', copy);
    expect(user.read('copy.srt')).toBe(SUBTITLES);
  },
  400_000,
);
