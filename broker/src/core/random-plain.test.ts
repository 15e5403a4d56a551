import { expect, it } from 'vitest';
import { RandomPlain } from '../../tests/random-plain.js';

it("workers on Tay's client lose no slot to a cancel or a timeout, and never share the GPU", () => {
  const hosts = Array.from({ length: 8 }, (_, at) => new RandomPlain(at + 1));
  for (const [at, host] of hosts.entries()) expect(() => host.run(400), `seed ${at + 1}`).not.toThrow();
  expect(hosts.reduce((sum, { dropped }) => sum + dropped, 0)).toBeGreaterThan(20);
  expect(hosts.reduce((sum, { overtaken }) => sum + overtaken, 0)).toBeGreaterThan(5);
}, 180_000);
