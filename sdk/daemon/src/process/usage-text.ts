/**
 * Formats what every command prints for a wrong command line. `command` is what follows `reelhost`. `problem` may be
 * commander's text.
 */
export function usageText(command: string, problem: string): string {
  return `reelhost: ${problem.replace(/^error: /, '').trim()}\n(see: reelhost ${command} --help)\n`;
}

/** Makes commander print {@link usageText}. Pass the result to `configureOutput`. */
export function usageOutput(command: string): { outputError(text: string, write: (text: string) => void): void } {
  return { outputError: (text, write) => write(usageText(command, text)) };
}
