// Requests to the metadata daemon, and their latest answers. Drawing a page asks for what it needs.

const PATIENCE_MS = 30000;
const FORGET_MS = 120000;
const ROLES = ["ACCESS_ROLE_READ", "ACCESS_ROLE_OPERATE", "ACCESS_ROLE_ADMIN"];

// The daemon has answered with an error. After any other failure the outcome is unknown.
class Refusal extends Error {
  /** @param {string} message @param {number} status */
  constructor(message, status) {
    super(message);
    this.status = status;
  }
}

/** @param {string} path @param {object} [body] @param {{id?: string, patienceMs?: number, token?: string | null}} options */
async function send(path, body, {id = "none", patienceMs = PATIENCE_MS, token = sessionStorage.getItem("token")} = {}) {
  const limit = new AbortController();
  setTimeout(() => limit.abort(new Error("The request has timed out.")), patienceMs);
  // Without what the address may have of a user and a password, which fetch would refuse.
  const answer = await fetch(new URL(path, location.origin + location.pathname), {
    method: body ? "POST" : "GET", body: body && JSON.stringify(body), cache: "no-store",
    headers: {"Storpool-Request-Id": id, ...(token ? {Authorization: `Bearer ${token}`} : {})},
    credentials: token ? "omit" : "same-origin", signal: limit.signal});
  if (answer.ok) return answer.json();
  if (answer.status === 401) throw new Refusal("The token is not valid, or not any more.", 401);
  const text = await answer.text();
  if (!text.startsWith('{"')) throw new Error(text);
  const {name, descr} = JSON.parse(text).error;
  if (name === "runIfVersionIsMismatch") throw new Refusal("Somebody has changed it meanwhile. Close this dialog, and look at it again.", 409);
  throw answer.status === 504 ? new Error(descr) : new Refusal(descr, answer.status);
}

/** @typedef {{value?: unknown, error?: Error, startedMs: number, askedMs?: number, usedMs: number, isBusy: boolean}} Answer */
/** @type {Map<string, Answer>} */
const answers = new Map();
/** @type {Set<Error>} of what the present drawing has used */
const failures = new Set();
let changedMs = 0;
let outdatedUses = 0;  // of answers from before `changedMs`

/**
 * The latest answer, or undefined before the first. It is fetched again when it is older than
 * `everyMs` or than the last change, and the page is then drawn again.
 * @template Value
 * @param {string} key @param {number} everyMs @param {() => Promise<Value>} fetcher @returns {Value | undefined}
 */
function latest(key, everyMs, fetcher) {
  const now = performance.now();
  const answer = answers.get(key) ?? {startedMs: -Infinity, usedMs: now, isBusy: false};
  answers.set(key, Object.assign(answer, {usedMs: now}));
  const dueMs = answer.error ? Math.min(everyMs, 2000) : everyMs;
  if (!answer.isBusy && (now - answer.startedMs >= dueMs || (answer.startedMs < changedMs && everyMs < Infinity))) {
    Object.assign(answer, {isBusy: true, startedMs: now});
    fetcher().then((value) => ({value, error: undefined}), (error) => ({error, ...(error.status < 500 && {value: undefined})}))
      .then((outcome) => {
        Object.assign(answer, outcome, {isBusy: false, askedMs: now});
        drawSoon();
      });
  }
  if ((answer.askedMs ?? -Infinity) < changedMs) outdatedUses++;
  if (answer.error) failures.add(answer.error);
  return /** @type {Value | undefined} */ (answer.value);
}

/**
 * What `compute` gives once all the answers that it uses have been fetched again.
 * @template Value @param {() => Value} compute
 */
async function afresh(compute) {
  for (changedMs = performance.now(); ; await new Promise((resolve) => setTimeout(resolve, 50))) {
    outdatedUses = 0;
    const value = compute();
    if (!outdatedUses) return value;
  }
}

function forgetUnused() {
  for (const [key, {usedMs}] of answers) if (performance.now() - usedMs > FORGET_MS) answers.delete(key);
}

/**
 * @template {keyof Methods} Method
 * @param {Method} method @param {Methods[Method]["request"]} request @returns {Methods[Method]["answer"] | undefined}
 */
const ask = (method, request = {}, everyMs = 2000) =>
  latest(`${method} ${JSON.stringify(request)}`, everyMs, () => send(`api/${method}`, request));

/** @returns {State | undefined} for tokens without a project */
const clusterState = () => (isTenant() ? undefined : latest("state", 1000, () => send("state", undefined, {patienceMs: 5000})));

const access = () => ask("AccessStatus", {}, 10000);
const isTenant = () => access()?.project !== "";
/** @param {{project: string}} object false for another's public snapshot */
const isOwn = ({project}) => !isTenant() || project === access()?.project;

/**
 * Whether to offer an action. Another site could trick the user into clicks in a frame.
 * @param {"OPERATE" | "ADMIN"} role
 */
function may(role) {
  const {who = "", role: own = ""} = access() ?? {};
  return who.startsWith("token ") && window.top === window && ROLES.indexOf(own) >= ROLES.indexOf(`ACCESS_ROLE_${role}`);
}
