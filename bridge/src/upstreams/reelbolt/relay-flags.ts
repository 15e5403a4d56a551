/** Declares and validates the flags that share a model server with the gateway. */
import { MAX_RESOURCE_COUNT, RESOURCE_NAME } from '@reelhost/protocol';
import { LLM_LIMITS } from '@reelhost/reelbolt-protocol/internal';
import { type Command, InvalidArgumentError } from 'commander';
import { ConfigError } from '../../config-error.js';
import { type ModelTarget, modelTarget } from '../../model/model-target.js';
import { wholeNumber } from '../../whole-number.js';
import type { RelaySettings, Settings } from './core/index.js';

type Raw = {
  modelUrl?: string;
  modelAllowRemote?: boolean;
  modelKeyFile?: string;
  modelConcurrency?: number;
  modelUses?: RelaySettings['uses'];
  modelUnit?: RelaySettings['units'];
  modelUnload?: string[];
};

const DEFAULT_CONCURRENCY = 2;

export function declareRelay(command: Command): void {
  command
    .option('--model-url <url>', "relay the gateway's requests to this OpenAI-compatible server")
    .option('--model-allow-remote', 'allow a model server that is not on loopback')
    .option('--model-key-file <file>', "file with that server's API key (mode 0600)")
    .option(
      '--model-concurrency <n>',
      `relayed requests at the same time (default: ${DEFAULT_CONCURRENCY})`,
      wholeNumber(1, LLM_LIMITS.concurrent),
    )
    .option('--model-uses <name[=n]>', 'a resource that relayed requests hold (repeatable)', addUse)
    .option('--model-unit <name=unit>', 'the named unit of it that the server runs on (repeatable)', addUnit)
    .option(
      '--model-unload <arg>',
      'one argument of the command that unloads the model before a job (repeatable)',
      addWord,
    );
}

function addUse(text: string, others: RelaySettings['uses'] = {}): RelaySettings['uses'] {
  const [name, count = '1'] = splitResource(text);
  return { ...others, [name]: wholeNumber(1, MAX_RESOURCE_COUNT)(count) };
}

function addUnit(text: string, others: RelaySettings['units'] = {}): RelaySettings['units'] {
  const [name, unit] = splitResource(text);
  if (!unit) throw new InvalidArgumentError('a resource and its unit, such as gpu=0');
  return { ...others, [name]: [...(Object.hasOwn(others, name) ? (others[name] ?? []) : []), unit] };
}

function addWord(word: string, others: readonly string[] = []): string[] {
  return [...others, word];
}

function splitResource(text: string): [name: string, value: string | undefined] {
  const [name = '', ...rest] = text.split('=');
  if (!RESOURCE_NAME.test(name)) throw new InvalidArgumentError('it must begin with the name of a resource');
  return [name, rest.length === 0 ? undefined : rest.join('=')];
}

/** Returns the relay's configuration, or undefined without `--model-url`. @throws ConfigError */
export function relayOf(
  command: Command,
  kind: Settings['kind'],
): { readonly target: ModelTarget; readonly settings: RelaySettings } | undefined {
  const raw = command.opts<Raw>();
  const { modelUses: uses = {}, modelUnit: units = {}, modelConcurrency: concurrency = DEFAULT_CONCURRENCY } = raw;
  if (raw.modelUrl === undefined) {
    if (!Object.keys(raw).some((key) => key.startsWith('model'))) return undefined;
    throw new ConfigError('--model-url is missing; the other --model flags need it');
  }
  if (kind !== 'device')
    throw new ConfigError('--model-url: only a paired device can share a model, not a pool worker');
  const unused = Object.keys(units).find((name) => !Object.hasOwn(uses, name));
  if (unused !== undefined) throw new ConfigError(`--model-unit: ${unused} is missing in --model-uses`);
  const { modelUnload: unload } = raw;
  const target = { ...modelTarget(raw.modelUrl, raw.modelAllowRemote === true, raw.modelKeyFile), unload };
  return { target, settings: { url: target.base, concurrency, uses, units, canUnload: unload !== undefined } };
}
