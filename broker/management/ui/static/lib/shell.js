// The same action on the command line.

/** Control characters other than newline: a terminal would act on them when the command is pasted. */
const controls = /[^\P{Cc}\n]/gu;

/**
 * Writes a control character as the octal escapes of its UTF-8 bytes, in the middle of a single-quoted word.
 * @param {string} c
 * @returns {string}
 */
const control = (c) => `'$'${[...new TextEncoder().encode(c)].map((byte) => "\\" + byte.toString(8).padStart(3, "0")).join("")}''`;

/** A shell's word for a value. */
const word = (v) => (/^(?!=)[\w.,:@%+/=-]+$/.test(v) ? v : `'${String(v).replaceAll("'", `'\\''`).replace(controls, control)}'`);

/**
 * Builds a command line. If an operand begins with a dash, the options come first and -- ends them.
 * @param {string} command
 * @param {...unknown} words operands, and options made by option()
 * @returns {string}
 */
export const ctl = (command, ...words) => {
  const operands = words.filter((w) => !Array.isArray(w));
  const ordered = operands.some((w) => String(w).startsWith("-")) ? [...words.filter(Array.isArray), "--", ...operands] : words;
  return ["warrenctl", command, ...ordered.flat().map(String).map(word)].join(" ");
};

/**
 * Marks an option and its value, if it has one, so that ctl can tell it from an operand. Spread the result.
 * @param {...unknown} words
 * @returns {unknown[][]}
 */
export const option = (...words) => [words];

/** Options of a vhost, which need not be said for the usual one. */
export const inVHost = (vhost) => (vhost === "/" ? [] : option("-p", vhost));

/** An option that is said only when it has a value. */
export const given = (name, value) => (value?.trim() ? option(name, value) : []);

/** Several commands, a line each, without those that are not needed. */
export const lines = (...commands) => commands.flat().filter(Boolean).join("\n");
