// The dialog of an action: its fields, its storpoolctl line, the confirmation, and the request.

const RETRY_MS = 60000;
const REQUEST_IDS_LEVEL = 5;

/** @typedef {{label: string, value?: string, choices?: string[], isOptional?: boolean, pattern?: string, hint?: string}} Field */
/**
 * @typedef {object} Plan what an action does with the present values of its fields
 * @property {(string | number)[]} words of storpoolctl
 * @property {{method: string, request: object}} call
 * @property {string} done
 * @property {{text: string, name: string}} [loss] the user must type the name
 * @property {string | false} [warning]
 * @property {string | false} [obstacle] why it cannot be done
 * @property {string} [next] the address to go to
 */
/** @typedef {{title: string, text?: () => Content, fields?: Record<string, Field>, plan: (values: Record<string, string>) => Plan}} Action */

/** @type {{action: Action, id: string, isRunning: boolean, status: string, mayBeDone: boolean} | null} */
let opened = null;
let notice = "";
const dialog = /** @type {HTMLDialogElement} */ ($("dialog"));

/** @template {keyof Methods} Method @param {Method} method @param {Methods[Method]["request"]} request */
const call = (method, request) => ({method, request});

/** @param {(string | number)[]} words */
function commandLine(words) {
  const quoted = words.map(String).map((word) => (/^[\w.:@/=+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`));
  return ["storpoolctl", ...(quoted.some((word) => /^-./.test(word)) ? ["--"] : []), ...quoted].join(" ");
}

/** @param {string} text @param {() => Action} action @param {"OPERATE" | "ADMIN"} role */
const offer = (text, action, role = "OPERATE") => may(role) && button(text, () => openDialog(action()), {class: "action", "data-key": text});

/** @param {Action} action */
function openDialog(action) {
  const id = [...crypto.getRandomValues(new Uint32Array(4))].map((part) => part.toString(16)).join("");
  opened = {action, id, isRunning: false, status: "", mayBeDone: false};
  dialog.replaceChildren();
  drawDialog();
  dialog.showModal();
}

/** @param {string} name @param {Field} field */
function fieldOf(name, {label, value = "", choices, isOptional = false, pattern, hint}) {
  return make("label", {"data-key": name}, label, choices
    ? make("select", {name, required: !isOptional}, choices.map((choice) => make("option", {value: choice, selected: choice === value}, choice)))
    : make("input", {name, value, required: !isOptional, pattern: pattern ?? false, title: hint ?? false, autocomplete: "off", spellcheck: "false"}),
  hint && make("small", "", hint));
}

function drawDialog() {
  if (!opened) return;
  const attempt = opened, {title, text, fields = {}} = attempt.action;
  /** @param {string} name */
  const typed = (name) => /** @type {HTMLInputElement | null} */ (dialog.querySelector(`[name=${name}]`))?.value.trim();
  const values = Object.fromEntries(Object.entries(fields).map(([name, field]) => [name, typed(name) ?? field.value ?? field.choices?.[0] ?? ""]));
  const plan = attempt.action.plan(values);
  const isReady = !attempt.isRunning && !plan.obstacle && (!plan.loss || typed("confirmation") === plan.loss.name);
  /** @param {Event} event */
  const onsubmit = (event) => {
    event.preventDefault();
    if (isReady) carryOut(attempt, plan, values);
  };
  update(dialog, make("form", {oninput: drawDialog, onsubmit},
    make("h2", {id: "action"}, title), make("div", {id: "about"}, text?.()),
    Object.entries(fields).map(([name, field]) => fieldOf(name, field)),
    (plan.obstacle || plan.warning) && make("p", {id: "warning", role: "alert"}, plan.obstacle || plan.warning),
    plan.loss && make("p", {id: "loss", role: "alert"}, plan.loss.text),
    plan.loss && fieldOf("confirmation", {label: `Type ${plan.loss.name} to confirm`}),
    make("pre", {id: "command"}, commandLine(plan.words)),
    make("p", {id: "outcome", role: "alert", class: attempt.isRunning && "faint"}, attempt.status),
    make("p", {id: "buttons", class: "controls"},
      make("button", {class: plan.loss ? "danger" : "primary", "aria-disabled": String(!isReady)}, title.split(" ")[0]),
      button(attempt.isRunning || attempt.mayBeDone ? "Close" : "Cancel", () => dialog.close()))));
}

/**
 * Sends the request if what the user has read still holds, and repeats it through a failover of
 * metadata. Its id keeps it from being done twice.
 * @param {NonNullable<typeof opened>} attempt @param {Plan} plan @param {Record<string, string>} values
 */
async function carryOut(attempt, plan, values) {
  const hasIds = (ask("ClusterLevel", {}, 60000)?.level ?? 0) >= REQUEST_IDS_LEVEL;
  /** @param {string} status */
  const show = (status, isRunning = true) => {
    Object.assign(attempt, {status, isRunning});
    if (!isRunning && !(dialog.open && opened === attempt)) notice = `${attempt.action.title}: ${status}`;
    if (!isRunning) changedMs = performance.now();
    draw();
  };
  show("Working…");
  /** @param {Plan} one */
  const termsOf = ({loss, warning, obstacle}) => [loss?.text, warning, obstacle].filter(Boolean);
  if (termsOf(await afresh(() => attempt.action.plan(values))).some((text) => !termsOf(plan).includes(text))) {
    return show("Nothing was done, because the text above has just changed. Read it again.", false);
  }
  for (const endMs = performance.now() + RETRY_MS; ; await new Promise((resolve) => setTimeout(resolve, 500))) {
    try {
      const {info, bridgeRuns} = await send(`api/${plan.call.method}`, plan.call.request, {id: hasIds ? attempt.id : "none"});
      if (opened === attempt && dialog.open && plan.next) history.pushState(null, "", plan.next);
      if (opened === attempt) dialog.close();
      show("", false);
      notice = [plan.done, info, bridgeRuns === false && "it waits for a storpool_bridge; none is running."].filter(Boolean).join(" Note: ");
      return draw();
    } catch (failure) {
      const {message} = /** @type {Error} */ (failure), isUnknown = !(failure instanceof Refusal);
      if (!isUnknown && failure.status !== 503) return show(message, false);
      attempt.mayBeDone ||= isUnknown;
      if (performance.now() > endMs || (isUnknown && !hasIds)) {
        return show(attempt.mayBeDone ? `It is not known whether this was done. Check before you repeat it, if need be on another metadata host. (${message})` : message, false);
      }
      show("Metadata does not answer. Trying again…");
    }
  }
}

function openSignIn() {
  opened = null;
  /** @param {Event} event */
  const onsubmit = (event) => {
    event.preventDefault();
    const token = /** @type {HTMLInputElement} */ ($("dialog input")).value.trim();
    send("api/AccessStatus", {}, {token}).then(({who}) => {
      if (!who.startsWith("token ")) throw new Error("This is not a token of the cluster.");
      sessionStorage.setItem("token", token);
      location.reload();
    }).catch((error) => update($("#outcome"), error.message));
  };
  dialog.replaceChildren(make("form", {onsubmit}, make("h2", {id: "action"}, "Use a token"),
    make("label", "", "Token", make("input", {type: "password", required: true, autocomplete: "off"}), make("small", "", "It is kept until you close this tab.")),
    make("pre", "", "storpoolctl token NAME create role operate"), make("p", {id: "outcome", role: "alert"}),
    make("p", "controls", make("button", "primary", "Sign in"), button("Cancel", () => dialog.close()))));
  dialog.showModal();
}
