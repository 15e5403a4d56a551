/** The published types, as a strict program sees them. */
import { spawnSync } from 'node:child_process';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot, Scope } from '@reelhost/fixtures/harness';
import { expect, it, onTestFinished } from 'vitest';

const PROGRAM = `
import * as sdk from '@reelhost/sdk';
import { runTask } from '@reelhost/sdk/testing';
interface Info { width: number; sizes: readonly number[]; format?: string | undefined }
declare const info: Info, client: sdk.BrokerClient, context: sdk.TaskContext, request: sdk.EnqueueRequest;
const handler: sdk.TaskHandler = async ({ wide }) => (wide ? { width: 1 } : { height: 1 });
sdk.createExecutor({
  tasks: {
    typed: sdk.task({ parse: () => info, run: async (args) => args, attributes: info }),
    nothing: async (): Promise<void> => {},
    prints: () => console.log(),
    unknown: (): Promise<unknown> => new Response().json(),
    fails() { throw new sdk.TaskError('odd', 'odd', { details: info }); },
  },
  ops: { job: { op: () => info } },
});
await client.enqueue({ task: 't', args: info });
await client.schedule({ task: 't', args: { sizes: [1, 2] as const }, everyMs: 1 });
await runTask(handler, info, { after: [info] });
// @ts-expect-error arguments are an object
await client.enqueue({ task: 't', args: 1 });

// Released programs also read these types.
export const result: sdk.JsonValue | sdk.RawJson | undefined = await handler({}, context);
export const args: sdk.JsonObject | sdk.RawJson = request.args;
export const file = request.args instanceof sdk.RawJson ? request.args.text : request.args['file'];
`;

it('accepts ordinary handlers and arguments without a cast', async () => {
  const scope = new Scope();
  onTestFinished(() => scope.close());
  const cwd = await scope.tempDir('types');
  symlinkSync(join(repositoryRoot(), 'node_modules'), join(cwd, 'node_modules'));
  writeFileSync(join(cwd, 'main.mts'), PROGRAM);
  const flags = ['--strict', '--noEmit', '--skipLibCheck', '--module', 'nodenext', '--types', 'node', 'main.mts'];
  const compiled = spawnSync(process.execPath, ['node_modules/typescript/bin/tsc', ...flags], {
    cwd,
    encoding: 'utf8',
  });
  expect(compiled).toMatchObject({ stdout: '', status: 0 });
}, 120_000);
