/** `setup` and `device show` without a terminal. The questions on a terminal are in terminal.test.ts. */
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { dir, reelhost } from '../../tests/host.js';

const GATEWAY = 'wss://runner.example.com/v1/connect';
const fileOf = (name: string): string => join(dir, 'home/config', name);
const textOf = (name: string): string => readFileSync(fileOf(name), 'utf8');

describe('setup', () => {
  it('writes a configuration for this computer, and adds a gateway to it later', () => {
    expect(reelhost('setup').code).toBe(0);
    const local = textOf('config.toml');
    expect(local).toMatch(/^idle_stop_sec = 60\n+\[/m);
    expect(statSync(fileOf('config.toml')).mode & 0o777).toBe(0o600);
    const { code, out, err } = reelhost('setup', GATEWAY, '--device-id', 'my-laptop', '--json');
    expect({ code, answer: JSON.parse(out) }).toMatchObject({ code: 0, answer: { gateway: GATEWAY } });
    expect(textOf('config.toml').startsWith(local)).toBe(true);
    expect(err).not.toContain('no ffmpeg executor');
    const shown = JSON.parse(reelhost('device', 'show', '--json').out) as { publicKey: string };
    expect(shown).toMatchObject({ deviceId: 'my-laptop', gateway: GATEWAY, publicKey: JSON.parse(out).publicKey });
    expect(reelhost('up', '--check').code).toBe(0);
  });

  it('asks for neither ffmpeg nor its executor on a host that offers tasks', () => {
    vi.stubEnv('REELHOST_FFMPEG', join(dir, 'absent'));
    onTestFinished(() => void vi.unstubAllEnvs());
    mkdirSync(fileOf(''), { recursive: true, mode: 0o700 });
    const task = '[[task]]\nname = "ocr"\ncommand = ["cat", "{file}"]\nidempotent = true\noffer = true\n';
    writeFileSync(fileOf('config.toml'), task);
    const withheld = reelhost('setup', GATEWAY, '--device-id', 'd');
    expect(withheld).toMatchObject({ code: 0, err: expect.stringMatching(/ocr is not offered.*add sandbox = true/) });
    writeFileSync(fileOf('config.toml'), `${task}sandbox = false\n`);
    const { code, out, err } = reelhost('setup', GATEWAY, '--device-id', 'd');
    expect(out).toContain('This host offers ocr, and takes no ffmpeg jobs.');
    expect(code).toBe(0);
    expect(err).not.toContain('no ffmpeg executor');
  });

  it('says what to add to a configuration that has no ffmpeg executor', () => {
    mkdirSync(fileOf(''), { recursive: true, mode: 0o700 });
    writeFileSync(fileOf('config.toml'), 'log_level = "info"\n');
    const { code, out, err } = reelhost('setup', GATEWAY, '--device-id', 'd');
    expect({ code, err }).toEqual({ code: 0, err: expect.stringContaining('has no ffmpeg executor') });
    expect(out).not.toContain('is ready');
    expect(textOf('config.toml')).not.toContain('executor');
    writeFileSync(fileOf('config.toml'), err.slice(err.indexOf('[[executor]]')), { flag: 'a' });
    expect(reelhost('up', '--check')).toMatchObject({ code: 0, out: expect.stringContaining('executor ffmpeg') });
  });

  it('shows the key that the gateway needs when nobody names the device', () => {
    const { code, out } = reelhost('setup', GATEWAY, '--json');
    expect({ code, isWritten: existsSync(fileOf('config.toml')) }).toEqual({ code: 77, isWritten: false });
    const { publicKey } = JSON.parse(out) as { publicKey: string };
    expect(JSON.parse(reelhost('device', 'show', '--json').out)).toMatchObject({ publicKey, deviceId: null });
    expect(reelhost('setup', GATEWAY, '--device-id', 'd').code).toBe(0);
    expect(JSON.parse(reelhost('device', 'show', '--json').out)).toMatchObject({ publicKey, deviceId: 'd' });
  });

  it('changes nothing that is there, unless it is told to', () => {
    reelhost('setup', GATEWAY, '--device-id', 'first');
    const before = textOf('config.toml');
    for (const words of [[], [GATEWAY, '--device-id', 'second']]) {
      expect(reelhost('setup', ...words)).toMatchObject({ code: 2, err: expect.stringContaining('was not changed') });
    }
    expect(textOf('config.toml')).toBe(before);
    expect(reelhost('setup', '--replace').code).toBe(0);
    expect(textOf('config.toml.old')).toBe(before);
    expect(textOf('config.toml')).not.toContain('gateway');
  });

  it('writes nothing that would not start', () => {
    const { code, err } = reelhost('setup', 'ws://runner.example.com', '--device-id', 'd');
    expect({ code, err }).toEqual({ code: 78, err: expect.stringContaining('not encrypted') });
    expect(existsSync(fileOf('config.toml'))).toBe(false);
    expect(reelhost('setup', 'runner.example.com').code).toBe(2);
  });
});

describe('device show', () => {
  it('says what is missing', () => {
    expect(reelhost('device', 'show')).toMatchObject({ code: 77, err: expect.stringContaining('reelhost setup') });
    reelhost('device', 'init');
    writeFileSync(fileOf('device.pem'), 'no key');
    expect(reelhost('device', 'show')).toMatchObject({ code: 78, err: expect.stringContaining('no device key') });
  });
});
