// `cargo xtask verify` installs these packages, and names their folder in NODE_PATH.
const js = require("@eslint/js");
const globals = require("globals");

module.exports = [
  js.configs.recommended,
  { ignores: ["crates/**"], languageOptions: { globals: globals.node } },
  // The pages, and the tests that hand functions to the browser.
  { files: ["**/{page,console}/**/*.{js,mjs}"], languageOptions: { globals: globals.browser } },
];
