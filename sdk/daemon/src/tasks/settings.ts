/** Passes a component's settings from `reelhost up` to its process, as one value. */

/** A table's keys as a component reads them. Only the `Needed` ones are always there, so a new key needs no flag. */
export type Settings<Table, Needed extends keyof Table> = Readonly<Pick<Table, Needed>> & {
  readonly [Key in keyof Table]?: Table[Key] | undefined;
};

/** A fault in a component's settings. The message is worded to follow the key, which is empty for the whole table. */
export type Fault = readonly [key: string, message: string];

/**
 * The environment variable that holds the settings as JSON. An argument would be unsafe, because other users can read a
 * command line, and a setting may be a secret.
 */
export const SETTINGS_VARIABLE = 'REELHOST_UP_SETTINGS';

/** Returns the settings that `up` has passed, if any, and hides them from the programs that this process starts. */
export function takeSettings<Value>(): Value | undefined {
  const json = process.env[SETTINGS_VARIABLE];
  delete process.env[SETTINGS_VARIABLE];
  return json === undefined ? undefined : JSON.parse(json);
}

/** Returns the first fault as a sentence. @param named turns a key into the name that the user has written */
export function firstFault(faults: Iterable<Fault>, named = (key: string): string => key): string | undefined {
  for (const [key, message] of faults) return key === '' ? message : `${named(key)} ${message}`;
  return undefined;
}
