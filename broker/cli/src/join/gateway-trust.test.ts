import { expect, it } from 'vitest';
import { trustOf } from './gateway-trust.js';

it.each([
  ['https://video.example', 'wss://video.example/runner/v1/connect', 'own'],
  ['https://video.example', 'wss://RUNNER.video.example.:8443/v1/connect', 'own'],
  ['https://10.0.0.5', 'wss://10.0.0.5:8443', 'own'],
  ['http://localhost:8080', 'ws://127.0.0.1:8081', 'own'],
  ['https://video.example', 'wss://evilvideo.example', 'foreign'],
  ['https://video.example', 'wss://video.example.evil.test', 'foreign'],
  ['https://video.example', 'wss://evil.test/.video.example', 'foreign'],
  ['https://video.example', 'wss://evil.test#.video.example', 'foreign'],
  ['https://video.example', 'wss://127.0.0.1', 'foreign'],
  ['https://studio.co.uk', 'wss://other.co.uk', 'foreign'],
  ['https://app.video.example', 'wss://video.example', 'foreign'],
  ['https://example', 'wss://video.example', 'foreign'],
  ['https://10.0.0.5', 'wss://11.0.0.5', 'foreign'],
  ['https://video.example', '', 'unusable'],
  ['https://video.example', 'ws://video.example', 'unusable'],
  ['https://video.example', 'ws://127.0.0.1', 'unusable'],
  ['http://127.0.0.1', 'ws://video.example', 'unusable'],
  ['https://video.example', 'https://video.example', 'unusable'],
  ['https://video.example', 'wss://video.example@evil.test', 'unusable'],
  ['https://video.example', 'wss://video.example\\@evil.test', 'unusable'],
  ['https://video.example', 'wss://video.example/\n"', 'unusable'],
])('for the platform %s, the gateway %j is %s', (platform, gateway, kind) => {
  expect(trustOf(new URL(platform), gateway).kind).toBe(kind);
});
