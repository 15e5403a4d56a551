import { expect, test } from 'vitest';
import { overdueText } from './resident-process.js';

test('the error of an overdue start also suits an owner who has raised timeout_sec already', () => {
  const text = overdueText(600_000);
  expect(text).toContain('its next start gets more time if its timeout_sec is above 600');
  expect(text).not.toContain('set its timeout_sec');
});
