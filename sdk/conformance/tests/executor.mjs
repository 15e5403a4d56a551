/**
 * A correct executor without an SDK, and one that makes a mistake: `node executor.mjs [MISTAKE]`. The test beside the
 * suite has the table of mistakes, and which check finds each.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fstatSync, readFileSync, readlinkSync } from 'node:fs';
import { connect } from 'node:net';

const mistake = process.argv[2] ?? '';
const is = (name) => mistake === name;
const NAMESPACE =
  process.platform === 'linux'
    ? `${readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()}/${readlinkSync('/proc/self/ns/pid')}`
    : undefined;
const INSTANCE = crypto.randomUUID();

function instanceId() {
  if (is('only a name and a pid')) return undefined;
  if (is('one instance id for all')) return '9b120abf30861b8423b982580ee5216b';
  if (is('pid as instance id')) return `${process.pid}`;
  if (is('number as instance id')) return 7;
  return is('instance id per connection') ? crypto.randomUUID() : INSTANCE;
}

const SLOTS = 2;

if (is('ends at once')) process.exit(2);

/** Every execution that runs or whose report is not accepted. */
const jobs = new Map();
let link;
let extended = false;
let requests = 0;
let pauseMs = 50;
let stopping = false;
/** Request ids of reports without a reply. */
const owed = new Set();
let goodSince = 0;

function send(type, fields = {}, on = link) {
  requests += 1;
  let id = is('one request id') ? 'r' : is('long request id') ? 'r'.repeat(129) + requests : `r${requests}`;
  if (is('number as request id')) id = requests;
  if (is('NUL in a request id')) id += '\0';
  let text = JSON.stringify({ version: is('no version') ? undefined : 1, type, request_id: id, ...fields });
  if (fields.raw !== undefined)
    text = text.replace(/"raw":"RAW"/, `"result":${fields.value}`).replace(/,"value":(?:"(?:[^"\\]|\\.)*")/, '');
  if (is('a key twice')) text = `${text.slice(0, -1)},"version":1}`;
  if (is('version 1.0')) text = text.replace('"version":1', '"version":1.0');
  const body = Buffer.from(text);
  const head = Buffer.alloc(4);
  if (is('little endian')) head.writeUInt32LE(body.length);
  else head.writeUInt32BE(is('length in characters') ? text.length : body.length);
  if (on !== undefined && !on.destroyed) on.write(Buffer.concat([head, body]));
  return id;
}

function free() {
  return [...jobs.values()].filter(({ state }) => state === 'running').length < SLOTS;
}

function finish(job, type, fields) {
  if (job.state !== 'running') return;
  job.state = 'finished';
  job.report = { type, fields };
  clearInterval(job.beat);
  if (is('started with the result')) send('started', job.ids);
  deliver(job);
  if (is('reports twice')) deliver(job);
  if (is('progress after the report') && job.progressed) send('progress', { ...job.ids, progress: { stage: 'late' } });
  if (!extended) jobs.delete(job.ids.execution_id);
  next();
}

function deliver(job) {
  job.waits = send(job.report.type, { ...job.ids, ...job.report.fields });
  owed.add(job.waits);
}

function fail(job, type, message) {
  if (is('progress after a cancel') && type === 'cancelled')
    setTimeout(send, 200, 'progress', { ...job.ids, progress: { stage: 'late' } });
  if (is('success after a cancel') && type === 'cancelled') setTimeout(send, 200, 'succeeded', job.ids);
  const limit = is('long errors') ? Infinity : 2_000;
  finish(job, is('cancel succeeds') && type === 'cancelled' ? 'succeeded' : 'failed', {
    error: { type, message: message.slice(0, limit) },
  });
}

const queue = [];
let latest = {};
function next() {
  const order = free() && queue.shift();
  if (order) begin(order);
}

function order(message) {
  const known = jobs.get(message.execution_id);
  if (known !== undefined && !is('runs a repeated order')) {
    if (known.state === 'running') send('started', known.ids);
    else deliver(known);
    return;
  }
  if (is('refuses while a report waits') && owed.size > 0) {
    return refuse(message, 'ServerError', 'busy');
  }
  if (free() || is('ignores its capacity')) begin(message);
  else {
    queue.push(message);
    setTimeout(() => !is('keeps waiting orders') && queue.includes(message) && giveBack(), 100);
  }
}

function giveBack() {
  for (const order of queue.splice(0).reverse()) refuse(order, 'ServerError', 'executor capacity exceeded');
}

function refuse({ reservation_id, execution_id }, type, message) {
  send('failed', { reservation_id, execution_id, error: { type, message } });
}

function begin({ task, args, text, reservation_id, execution_id, job_id, units = {}, after = [] }) {
  const ids = is('wrong ids') ? { reservation_id, execution_id: job_id } : { reservation_id, execution_id };
  const job = { ids, job_id, state: 'running', stop: () => fail(job, 'cancelled', 'cancelled'), link };
  jobs.set(execution_id, job);
  latest = args;
  const name = /^conformance\.([\w-]+)\.v1$/.exec(task)?.[1];
  const work = TASKS[name];
  if (work === undefined && !is('starts unknown tasks')) {
    if (is('silent about unknown tasks')) return void jobs.delete(execution_id);
    return fail(job, 'TaskNotRegistered', 'not served');
  }
  if (!is('started with the result') && !is('never started')) send('started', ids);
  if (work === undefined) return fail(job, 'Unknown', 'not served');
  work(Object.assign(job, { units, after }), args, text);
}

function succeed(job, value) {
  const text = JSON.stringify(value) ?? 'null';
  const limit = extended ? 4_259_840 : 65_536;
  if (Buffer.byteLength(text) > limit && !is('large results')) return fail(job, 'result_too_large', 'too large');
  const isLost = is('drops an empty result') && text === '{}';
  finish(job, 'succeeded', isLost ? {} : { result: is('JSON in a text') ? text : value });
}

const TASKS = {
  echo: (job, args) =>
    succeed(
      job,
      is('changes values') ? { ...args, text: String(args.text).normalize('NFKD').toLowerCase(), nested: 1 } : args,
    ),
  fail: (job, { type, message }) =>
    is('no message') ? finish(job, 'failed', { error: { type } }) : fail(job, type, message),
  sleep(job, { ms }) {
    if (is('blocks its thread')) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
      return succeed(job, { slept: ms });
    }
    const timer = setTimeout(() => succeed(job, { slept: is('shares its arguments') ? latest.ms : ms }), ms);
    const { stop } = job;
    job.stop = () => {
      clearTimeout(timer);
      stop();
    };
  },
  wait: () => undefined,
  odd(job) {
    if (!is('sends half a surrogate pair') && !is('sends NaN')) return fail(job, 'result_invalid', 'no JSON');
    if (is('sends NaN')) return finish(job, 'succeeded', { raw: 'RAW', value: 'NaN' });
    finish(job, 'succeeded', { result: '\ud83d' });
  },
  progress(job, { count }) {
    job.progressed = true;
    if (!extended && !is('progress without the extension')) return succeed(job, null);
    const times = is('floods with progress') ? count : 1;
    const percent = is('wrong percent') ? 4_000 : 50;
    for (let n = 0; n < times; n += 1) send('progress', { ...job.ids, progress: { stage: 'work', percent } });
    succeed(job, null);
  },
  async context(job) {
    const after = [];
    for (const { job_id: id, state, failed, result_json, error } of job.after) {
      const value = error?.type ?? (result_json === undefined ? await fetchResult(id) : JSON.parse(result_json));
      after.push({ id, state, failed, value });
    }
    if (is('sorts dependencies')) after.sort((a, b) => a.id.localeCompare(b.id));
    succeed(job, { units: is('drops units') ? {} : job.units, after });
  },
  child(job, { argv: [file, ...args] }) {
    const child = spawn(file, args, { stdio: 'ignore', detached: true });
    const { stop } = job;
    job.stop = () => {
      if (is('ends only the program itself')) child.kill('SIGKILL');
      else if (!is('leaves child processes')) process.kill(-child.pid, 'SIGKILL');
      stop();
    };
  },
};

/** The suite's replies are small, so each arrives in one piece. */
async function fetchResult(job_id) {
  if (is('takes a missing result for null')) return null;
  const socket = connect(process.env.TAY_SOCKET_PATH);
  const ask = async (type, fields) => {
    send(type, fields, socket);
    return JSON.parse((await once(socket, 'data'))[0].subarray(4));
  };
  await ask('hello', { mode: 'client', runtime_id: 'fetch', max_concurrency: 0, extensions: ['reelhost.1'] });
  const { result } = await ask('result', { job_id });
  socket.destroy();
  return result;
}

function greeted(message) {
  if (is('hello twice')) send('hello', { mode: 'worker', runtime_id: 'r', max_concurrency: SLOTS });
  if (message.type === 'error') return link.destroy();
  extended = (message.extensions ?? []).includes('reelhost.1');
  const wanted = new Set((message.resume ?? []).filter((entry) => entry.wanted).map((entry) => entry.execution_id));
  for (const [id, job] of [...jobs]) {
    if (!extended && is('goes on after a cut')) continue;
    if (!wanted.has(id) && !is('keeps unwanted jobs')) {
      if (is('reports what nobody wants')) job.stop();
      job.state = 'dropped';
      jobs.delete(id);
    } else if (job.state === 'finished' && wanted.has(id)) deliver(job);
  }
  const tasks = Object.keys(TASKS).map((name) => `conformance.${name}.v1`);
  if (!is('registers nothing') && !stopping) send('register_tasks', { tasks });
}

function replied(message) {
  owed.delete(message.request_id);
  if (message.type === 'accepted' && is('ends at a reply')) process.exit(1);
  if (message.type === 'accepted') pauseMs = 50;
  for (const [id, job] of jobs) {
    if (job.waits !== message.request_id) continue;
    const code = message.error?.code;
    if (code === 'too_many_requests' && !is('forgets a busy report')) setTimeout(deliver, 20, job);
    else if (message.type === 'accepted' ? !is('keeps accepted reports') : !is('repeats refused reports'))
      jobs.delete(id);
    else if (message.type === 'error') setTimeout(deliver, 100, job);
  }
}

function receive(message) {
  if (is('stops at unknown fields') && message.future) process.exit(1);
  if (message.type === 'hello_ok') greeted(message);
  else if (message.type === 'execute') order(message);
  else if (message.type === 'ping' && !is('no pong')) send('pong', { ping_id: message.ping_id });
  else if (message.type === 'cancel_execution') {
    const job = jobs.get(message.execution_id);
    if (job === undefined && is('reports unknown cancels')) {
      const { reservation_id, execution_id } = message;
      send('failed', { reservation_id, execution_id, error: { type: 'cancelled' } });
    }
    if (is('only knows cancel') && !['cancel', undefined].includes(message.reason)) return;
    if (is('cancels everything')) for (const one of jobs.values()) one.stop();
    if (!is('ignores cancel')) job?.stop();
    const at = queue.findIndex((waiting) => waiting.execution_id === message.execution_id);
    if (at >= 0 && !is('begins a cancelled order')) refuse(queue.splice(at, 1)[0], 'cancelled', 'cancelled');
  } else if (message.type === 'error' && message.request_id === undefined) {
    for (const job of jobs.values()) {
      if (job.state !== 'finished') continue;
      job.ended = (job.ended ?? 0) + 1;
      if (job.ended === 2 && !is('repeats unreadable reports')) {
        job.report = { type: 'failed', fields: { error: { type: 'result_invalid', message: message.error.message } } };
      }
    }
  } else replied(message);
}

const reader = new TextDecoder('utf-8', { fatal: true });
let pending = Buffer.alloc(0);
function dial() {
  if (!is('keeps half a message')) pending = Buffer.alloc(0);
  const socket = connect(process.env.TAY_SOCKET_PATH);
  link = socket;
  if (is('leaves a quiet broker')) socket.setTimeout(3_000, () => socket.destroy());
  socket.on('connect', () => {
    goodSince = Date.now();
    const resume = [...jobs.values()].map(({ ids, job_id, state }) => ({ ...ids, job_id, state }));
    if (is('resumes twice')) resume.push(...resume);
    if (is('resumes without ids')) for (const entry of resume) delete entry.reservation_id;
    send(is('no hello') ? 'register_tasks' : 'hello', {
      mode: is('wrong mode') ? 'boss' : 'worker',
      runtime_id: is('new runtime id') ? `r-${Date.now()}-${requests}` : `r-${process.pid}`,
      max_concurrency: is('no slots') ? 0 : SLOTS,
      prefetch: 2,
      after_results: true,
      extensions: ['reelhost.1'],
      pid: is('pid as text') ? `${process.pid}` : process.pid,
      pid_namespace: is('only a name and a pid') ? undefined : is('namespace without boot id') ? 'pid:[1]' : NAMESPACE,
      instance_id: instanceId(),
      max_silence_ms: is('no silence at all') ? 0 : 60_000,
      resume: is('lists nothing') ? [] : resume,
    });
  });
  socket.on('data', (chunk) => {
    if (is('one read is one message')) {
      try {
        receive(JSON.parse(chunk.subarray(4).toString()));
      } catch {}
      return;
    }
    pending = Buffer.concat([pending, chunk]);
    try {
      while (pending.length >= 4) {
        const length = pending.readUInt32BE();
        const limit = is('small frames') ? 1_048_576 : 8_388_608;
        if ((length === 0 || length > limit) && !is('accepts bad frames')) throw new Error('bad frame');
        if (pending.length < 4 + length) return;
        const text = reader.decode(pending.subarray(4, 4 + length));
        pending = pending.subarray(4 + length);
        receive(JSON.parse(text));
      }
    } catch (error) {
      if (is('ends at a bad frame')) throw error;
      if (!is('accepts bad frames')) socket.destroy();
    }
  });
  socket.on('error', () => undefined);
  socket.on('close', () => {
    if (is('ends with its connection')) process.exit(0);
    if (!extended && !is('goes on after a cut')) {
      for (const job of jobs.values()) job.state = 'dropped';
      jobs.clear();
    }
    queue.length = 0;
    if (Date.now() - goodSince > 2_000) pauseMs = 50;
    if (is('never connects again')) return void setInterval(() => undefined, 1_000);
    setTimeout(dial, is('no pause') ? 1 : pauseMs);
    pauseMs = Math.min(2_000, pauseMs * 2);
  });
}

async function stop() {
  if (stopping || is('ignores SIGTERM')) return;
  stopping = true;
  const isUp = link !== undefined && link.readyState === 'open';
  if (isUp && !is('drops everything at SIGTERM')) {
    send('unregister_tasks', { tasks: Object.keys(TASKS).map((name) => `conformance.${name}.v1`) });
    for (const job of jobs.values()) {
      if (job.state === 'running')
        send(is('fails its jobs at SIGTERM') ? 'failed' : 'interrupted', { ...job.ids, error: { type: 'stopping' } });
    }
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
  const until = Date.now() + (is('drops its results at SIGTERM') ? 0 : Number(process.env.REELHOST_STOP_GRACE_MS ?? 0));
  while (Date.now() < until && [...jobs.values()].some(({ state }) => state === 'finished'))
    await new Promise((resolve) => setTimeout(resolve, 20));
  process.exit(is('wrong exit code') ? 1 : 0);
}

process.on('SIGTERM', stop);
const stdin = fstatSync(0);
if ((stdin.isSocket() || stdin.isFIFO()) && !is('ignores its parent')) process.stdin.on('end', stop).resume();
dial();
