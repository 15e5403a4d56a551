/**
 * Builds the frame of every timeline page: one HTML file without scripts, fonts or external addresses. The text on a
 * page, such as a job's name, is untrusted, so all of it passes {@link escapeHtml}. The page's Content Security Policy
 * forbids the browser to load or run anything.
 */
import { TIMELINE_STYLE } from './timeline-style.js';

/** Escapes text for an element or a quoted attribute, and removes Unicode's bidirectional control characters. */
export function escapeHtml(text: string): string {
  const entities: Record<string, string> = { '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;', "'": '&#39;' };
  return text
    .replace(/[\u200e\u200f\u202a-\u202e\u2066-\u2069]/g, '')
    .replace(/[&<>"']/g, (char) => entities[char] ?? char);
}

const KNOWN_OPS = new Set(['stage', 'publish', 'ffmpeg', 'ffprobe', 'close', 'gateway', 'local']);

/** Returns the CSS classes that give an op its colour, and mark it if it has failed. */
export function opClass({ op, failed }: { readonly op: string; readonly failed: boolean }): string {
  const name = `op-${KNOWN_OPS.has(op) ? op : 'other'}`;
  return failed ? `${name} failed` : name;
}

export interface PageHead {
  readonly title: string;
  readonly subtitle: string;
  /** The figures in the page's header, each as a value and its caption. */
  readonly cards: readonly (readonly [string, string])[];
}

/** Returns the whole HTML page. @param body HTML, in which the caller has already escaped all text */
export function timelinePage({ title, subtitle, cards }: PageHead, body: string): string {
  const card = ([value, what]: readonly [string, string]): string =>
    `<div class="card"><b>${escapeHtml(value)}</b><span>${escapeHtml(what)}</span></div>`;
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; img-src data:">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escapeHtml(title)}</title>
<style>${TIMELINE_STYLE}</style>
</head>
<body>
<header>
<h1>${escapeHtml(title)}</h1>
<p>${escapeHtml(subtitle)}</p>
<div class="cards">${cards.map(card).join('')}</div>
</header>
<main>
${body}
</main>
</body>
</html>
`;
}

/** Returns the legend of the ops' colours. @param items pairs of an op and its display name */
export function legend(items: readonly (readonly [string, string])[], more = ''): string {
  const shown = items.map(
    ([op, name]) => `<span><i class="${opClass({ op, failed: false })}"></i>${escapeHtml(name)}</span>`,
  );
  return `<p class="legend">${shown.join('')}${more}</p>`;
}
