/** Parses flags whose value is an integer. */
import { InvalidArgumentError } from 'commander';

/** A parser for a flag's value. Both bounds are inclusive. */
export function wholeNumber(low: number, high: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (!Number.isInteger(value) || value < low || value > high)
      throw new InvalidArgumentError(`a whole number from ${low} to ${high}`);
    return value;
  };
}
