/** Formats the times in an encode's progress, for both the executor and the CLI. */

/** 3725.5 → "1:02:05.5"; whole seconds have no fraction. */
export function formatTime(seconds: number): string {
  const tenths = Math.round(seconds * 10);
  const whole = Math.floor(tenths / 10);
  const fraction = tenths % 10;
  const pad = (value: number): string => String(value).padStart(2, '0');
  const hours = Math.floor(whole / 3600);
  const minutes = Math.floor((whole % 3600) / 60);
  const start = hours > 0 ? `${hours}:${pad(minutes)}` : String(minutes);
  return `${start}:${pad(whole % 60)}${fraction > 0 ? `.${fraction}` : ''}`;
}
