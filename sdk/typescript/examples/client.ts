/** A client: it makes a job, follows its progress and prints its outcome. */
import { BrokerClient } from '@reelhost/sdk';

const client = await BrokerClient.connect();
const args = { path: process.argv[2] ?? 'package.json' };
const job = await client.enqueue({ task: 'acme.file.checksum.v1', args, cwd: process.cwd(), timeoutMs: 600_000 });
for await (const { stage, percent } of job.progress()) console.log(`${stage} ${Math.round(percent ?? 0)} %`);
const outcome = await job.outcome;
if (outcome.state === 'completed') console.log(outcome.result);
else console.log(`${outcome.error.type}: ${outcome.error.message}`);
await client.close();
