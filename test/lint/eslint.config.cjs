// ESLint's recommended rules, with browser globals for the management UI and Node.js globals elsewhere.
const js = require("@eslint/js");
const globals = require("globals");

const ui = "broker/management/ui/static/**";

module.exports = [
  js.configs.recommended,
  { files: [ui], languageOptions: { globals: globals.browser } },
  { ignores: [ui], languageOptions: { globals: globals.node } },
  // Browser tests pass functions to page.evaluate, which runs them in the page.
  { files: ["test/page/**"], languageOptions: { globals: globals.browser } },
];
