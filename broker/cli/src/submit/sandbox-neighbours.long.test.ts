/** A sandboxed job among the owner's files and fonts gives the result of a run by hand, and changes none of them. */
import { requires } from '@reelhost/fixtures/harness';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { User } from '../../tests/user.js';

const X264 = 'ffmpeg -v error -y -i "$1" -c:v libx264 -threads 1 -b:v 50k';
const TWO_PASSES = `${X264} -pass 1 -f null -; ${X264} -pass 2 "$2.mp4"`;
const LATEX = 'SOURCE_DATE_EPOCH=1 pdflatex "$1" </dev/null; cp paper.pdf "$2.pdf"';

let user: User;

async function sh(script: string, ...words: string[]): Promise<string> {
  const { code, out, err } = await user.spawn('sh', '-ec', script, 'sh', ...words).ended;
  expect(code, err + out).toBe(0);
  return out;
}

/** The script gets `file` and `out` as `$1` and `$2`. */
function submit(folder: string, script: string, file: string, out: string): Promise<string> {
  user.write('docs/script', script);
  return sh('cd "$1"; reelhost submit --wait tool file="$2" out="$3"', folder, file, out);
}

const checksums = (folders: string): Promise<string> =>
  sh(`find -L ${folders} -type f ! -name 'result*' -exec cksum {} + | sort`);

describe.runIf(requires('bubblewrap'))('a sandboxed job', { timeout: 240_000 }, () => {
  let disk: string;
  beforeAll(async () => {
    user = new User(`[[task]]
name = "tool"
command = ["sh", "-ec", '. ~/docs/script', "sh", "{file}", "{out}"]
sandbox = { read = ["~/docs"] }`);
    user.write('docs/brand.ttf', 'new\n');
    // Not in /tmp, which is writable in every sandbox.
    disk = (await sh('mktemp -d /var/tmp/reelhost-XXXXXX')).trim();
    await sh(
      `mkdir -p "$1/config/fontconfig" "$1/local/share/fonts" .fonts; ln -s "$1/config" .config; ln -s "$1/local" .local
       for file in .fonts/brand.ttf .local/share/fonts/a.ttf .config/fontconfig/fonts.conf .fonts.conf .config/token
       do echo old > $file; done`,
      disk,
    );
  }, 120_000);
  afterAll(async () => {
    await sh('rm -r "$1"', disk);
    await user.leave();
  }, 90_000);

  it.runIf(requires('system-ffmpeg'))("encodes in two passes beside another video's statistics", async () => {
    await sh(`mkdir docs/clips
      for source in color testsrc2; do ffmpeg -f lavfi -i $source=s=96x64:d=1 docs/clips/$source.y4m; done`);
    await sh(`cd docs/clips; ${TWO_PASSES}`, 'testsrc2.y4m', 'by-hand');
    await sh(`cd docs/clips; ${TWO_PASSES}`, 'color.y4m', 'other');
    const before = await checksums('docs/clips');
    await submit('docs/clips', TWO_PASSES, 'testsrc2.y4m', 'result');
    expect(await sh('cksum < docs/clips/result.mp4')).toBe(await sh('cksum < docs/clips/by-hand.mp4'));
    expect(await checksums('docs/clips')).toBe(before);
  });

  it.runIf(requires('program:pdflatex'))('runs pdflatex beside its old log', async () => {
    const write = (text: string): void =>
      user.write('docs/tex/paper.tex', `\\documentclass{article}\\begin{document}${text}\\end{document}`);
    write('Draft');
    await sh(`cd docs/tex; ${LATEX}`, 'paper.tex', 'draft');
    write('Final');
    const before = await checksums('docs/tex');
    await submit('docs/tex', LATEX, 'paper.tex', 'result');
    expect(await checksums('docs/tex')).toBe(before);
    await sh(`cd docs/tex; ${LATEX}; cmp by-hand.pdf result.pdf`, 'paper.tex', 'by-hand');
  });

  it('reads the files beside its input', async () => {
    for (const name of ['text', 'logo', 'art/figure']) user.write(`docs/page/${name}`, `${name} `);
    await submit('docs/page', 'cat "$1" logo art/figure > "$2"', 'text', 'result');
    expect(await sh('cat docs/page/result')).toBe('text logo art/figure ');
  });

  it('installs a font and writes settings, also where the home has links to another disk', async () => {
    const before = await checksums('.fonts .fonts.conf .config .local');
    const script = `cd; mkdir -p .fonts .config/chromium .config/fontconfig .local/share/pki .local/share/fonts
      for to in .fonts/brand.ttf .local/share/fonts/b.ttf .config/fontconfig/fonts.conf .fonts.conf
      do cp "$1" $to; cat $to; done > "$2"`;
    await submit('.', script, 'docs/brand.ttf', 'done/installed');
    expect(await sh('cat done/installed')).toBe('new\n'.repeat(4));
    expect(await checksums('.fonts .fonts.conf .config .local')).toBe(before);
  });

  it('reads the fonts behind those links, and nothing else there', async () => {
    const script = 'cd; { cat .fonts/brand.ttf .local/share/fonts/a.ttf; ls .config/; } > "$2"';
    await submit('.', script, 'docs/brand.ttf', 'done/read');
    expect(await sh('cat done/read')).toBe('old\nold\nfontconfig\n');
  });
});
