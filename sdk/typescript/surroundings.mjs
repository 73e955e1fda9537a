// @ts-check
// Gives the tests, and the programs that they start, the same surroundings on every machine.
// Node itself resets ignored signals, and raises the soft limit of open files.
// REPARTO_TEST_KEEP names further variables that stay as they are, separated by commas.

import {
  accessSync,
  constants,
  existsSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  statSync,
  symlinkSync,
} from "node:fs";
import { homedir, tmpdir } from "node:os";
import { dirname, join } from "node:path";

/** The variables that tests get from the user. A name that ends with * is a prefix. */
const INHERITED = `
  REPARTO_TEST_* REPARTO_BALANCER_BINARY REPARTO_OUTBOX_BINARY ALL_KILLS CHROMIUM
  TEST VITEST* NODE_TEST_CONTEXT NODE_V8_COVERAGE
  PATH PWD USER LOGNAME LD_LIBRARY_PATH DYLD_* NIX_* FONTCONFIG_*
  APPDATA COMSPEC LOCALAPPDATA PATHEXT SYSTEMDRIVE SYSTEMROOT TEMP TMP USERNAME USERPROFILE WINDIR
  ASDF_* MISE_* NODENV_* VOLTA_HOME
`
  .trim()
  .split(/\s+/);

/** The parts of the user's home that tests share, since node and npm may be the stubs of a version manager. */
const TOOL_FILES = [".asdf", ".tool-versions", ".config/mise", ".local/share/mise"];

/** A path that needs no quotes, and leaves room for the name of a Unix socket. */
const PLAIN_PATH = /^\/[A-Za-z0-9/._-]{0,50}$/;

/** @type {(name: string, patterns: string[]) => boolean} */
function matches(name, patterns) {
  const upper = name.toUpperCase();
  return patterns
    .map((pattern) => pattern.toUpperCase())
    .some((pattern) => (pattern.endsWith("*") ? upper.startsWith(pattern.slice(0, -1)) : upper === pattern));
}

/** @type {(known: Record<string, string>) => void} */
function replaceVariables(known) {
  const kept = (process.env.REPARTO_TEST_KEEP ?? "").split(",");
  for (const name of Object.keys(process.env))
    if (!matches(name, [...INHERITED, ...kept])) delete process.env[name];
  for (const [name, value] of Object.entries(known)) if (!matches(name, kept)) process.env[name] = value;
}

/**
 * Under root, servers run as other users.
 * @type {(directory: string) => boolean}
 */
function serversCanEnter(directory) {
  if (process.getuid?.() !== 0 || directory === "/") return true;
  return (statSync(directory).mode & 0o001) !== 0 && serversCanEnter(dirname(directory));
}

/** @type {(directory: string) => boolean} */
function isWritable(directory) {
  try {
    accessSync(directory, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/** @type {() => string} */
function chooseTemporaryDirectory() {
  const own = tmpdir();
  const suits = PLAIN_PATH.test(own) && isWritable(own) && serversCanEnter(own);
  return suits || process.platform === "win32" || !isWritable("/tmp") ? own : "/tmp";
}

/**
 * Returns a new directory, so that no program reads the user's configuration.
 * @type {(parent: string) => string}
 */
function makeHome(parent) {
  const home = mkdtempSync(join(parent, "reparto-home-"));
  process.on("exit", () => rmSync(home, { recursive: true, force: true }));
  for (const name of TOOL_FILES.filter((name) => existsSync(join(homedir(), name)))) {
    mkdirSync(dirname(join(home, name)), { recursive: true });
    symlinkSync(join(homedir(), name), join(home, name));
  }
  return home;
}

/** Changes this process. vitest.config.mjs calls it, so a test under Vitest needs no call of its own. */
export function prepareSurroundings() {
  if (process.env.REPARTO_TEST_SURROUNDINGS) return; // a child keeps what its test has given it
  const temporary = chooseTemporaryDirectory();
  replaceVariables({
    REPARTO_TEST_SURROUNDINGS: "1",
    HOME: makeHome(temporary),
    LANG: process.platform === "darwin" ? "en_US.UTF-8" : "C.UTF-8",
    NODE_ENV: "test",
    TERM: "xterm",
    TMPDIR: temporary,
    TZ: "UTC",
    AWS_EC2_METADATA_DISABLED: "true",
    // The checkout may belong to another user. Git's exception for that is in the user's home.
    GIT_CONFIG_COUNT: "1",
    GIT_CONFIG_KEY_0: "safe.directory",
    GIT_CONFIG_VALUE_0: "*",
    npm_config_update_notifier: "false", // in a new home, npm would ask its registry each time
  });
  process.umask(0o022);
}
