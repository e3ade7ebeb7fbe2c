// Quotes text for a POSIX shell, in commands that users copy.

export const shellWord = (text: string): string => (/^[\w.,:/=-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);
