// Code blocks as HTML. highlight.js knows the languages, but not transcripts whose prompts name a host, such as `a$`.
import type { Tools } from "./tools.ts";

export const escapeHtml = (text: string): string => text.replace(/[&<>"]/g, (character) => `&#${character.charCodeAt(0)};`);

/** A prompt, and a command with its continuation lines. */
const TYPED = /^([\w-]*\$ )((?:.*\\\n)*.*)/m;

function transcript(text: string) {
  const classes = ["output", "prompt", "command"];
  return text
    .split(TYPED)
    .map((part, at) => (part === "" ? "" : `<span class="${classes[at % classes.length]}">${escapeHtml(part)}</span>`))
    .join("");
}

/** The block can take the focus, so that a keyboard can scroll it. */
export function codeBlock({ highlighter }: Tools, text: string, language: string): string {
  const colour = () => (highlighter.getLanguage(language) ? highlighter.highlight(text, { language }).value : escapeHtml(text));
  return `<div class="code"><pre tabindex="0"><code>${language === "console" ? transcript(text) : colour()}</code></pre></div>\n`;
}
