// `cargo xtask verify` installs these packages, and names their folder in NODE_PATH.
const js = require("@eslint/js");
const globals = require("globals");

module.exports = [
  js.configs.recommended,
  { languageOptions: { globals: globals.node } },
  // These tests hand functions to the browser.
  { files: ["page/**"], languageOptions: { globals: globals.browser } },
];
