// A page that has moved leaves a stub, so that released links keep working. The site has the stubs, but not in its navigation or search.

/** Reports whether a document is such a stub. @param {string} text */
export const hasMoved = (text) => /^# .*\n\nThis page has moved to /.test(text);
