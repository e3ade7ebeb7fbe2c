// Code blocks as HTML. highlight.js knows the languages, but not transcripts whose prompts name a host, such as `a$`.

/** @param {string} text */
export const escapeHtml = (text) => text.replace(/[&<>"]/g, (character) => `&#${character.charCodeAt(0)};`);

/** A prompt, and a command with its continuation lines. */
const TYPED = /^([\w-]*\$ )((?:.*\\\n)*.*)/m;

/** @param {string} text */
function transcript(text) {
  const classes = ["output", "prompt", "command"];
  return text
    .split(TYPED)
    .map((part, at) => (part === "" ? "" : `<span class="${classes[at % classes.length]}">${escapeHtml(part)}</span>`))
    .join("");
}

/** The block can take the focus, so that a keyboard can scroll it. @param {import("./tools.mjs").Tools} tools @param {string} text @param {string} language */
export function codeBlock({ highlighter }, text, language) {
  const colour = () => (highlighter.getLanguage(language) ? highlighter.highlight(text, { language }).value : escapeHtml(text));
  return `<div class="code"><pre tabindex="0"><code>${language === "console" ? transcript(text) : colour()}</code></pre></div>\n`;
}
