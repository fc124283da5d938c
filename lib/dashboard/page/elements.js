// Elements and number formats that all pages share. Names and descriptions are users' text: they
// get into the page as text nodes only.
"use strict";

/** @typedef {Node | string | number | false | null | undefined} Piece */
/** @typedef {Piece | Piece[]} Content */
/** @typedef {Record<string, string | number | boolean | ((event: Event) => void)>} Attributes */

const SVG_TAGS = ["svg", "path"];
const HANDLERS = /** @type {const} */ (["onclick", "oninput", "onsubmit"]);
const PAGE_ROWS = 25;
const compareText = new Intl.Collator(undefined, {numeric: true}).compare;

/** @param {string} selector */
const $ = (selector) => /** @type {HTMLElement} */ (document.querySelector(selector));

/** @param {Content[]} content */
const nodesOf = (content) => content.flat().flatMap((piece) => {
  if (piece instanceof Node) return [piece];
  return piece || piece === 0 ? [new Text(String(piece))] : [];
});

/** @param {string} tag @param {string | Attributes} attributes or only the class @param {Content[]} content */
function make(tag, attributes, ...content) {
  const element = SVG_TAGS.includes(tag) ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  for (const [name, value] of Object.entries(typeof attributes === "string" ? {class: attributes || false} : attributes)) {
    if (typeof value === "function") Object.assign(element, {[name]: value});
    else if (value !== false) element.setAttribute(name, value === true ? "" : String(value));
  }
  element.append(...nodesOf(content));
  return element;
}

/** @param {Node} node */
const keyOf = (node) => (node instanceof Element ? node.getAttribute("data-key") ?? node.id : "");

/**
 * Changes only what differs, which keeps the focus, the selection, typed text and open details.
 * @param {Element} parent @param {Content[]} content
 */
function update(parent, ...content) {
  const nodes = nodesOf(content);
  nodes.forEach((node, i) => {
    const candidates = [...parent.childNodes].slice(i, keyOf(node) ? undefined : i + 1);
    const at = candidates.findIndex((one) => one.nodeName === node.nodeName && keyOf(one) === keyOf(node));
    if (at < 0) {
      parent.insertBefore(node, parent.childNodes[i] ?? null);
      return;
    }
    candidates.slice(0, at).forEach((one) => one.remove());
    const old = candidates[at];
    if (old instanceof Element && node instanceof Element) updateElement(old, node);
    else if (old.nodeValue !== node.nodeValue) old.nodeValue = node.nodeValue;
  });
  while (parent.childNodes.length > nodes.length) parent.lastChild?.remove();
}

/** @param {Element} old @param {Element} element */
function updateElement(old, element) {
  for (const {name} of [...old.attributes]) if (name !== "open" && !element.hasAttribute(name)) old.removeAttribute(name);
  for (const {name, value} of element.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  for (const name of HANDLERS) Object.assign(old, {[name]: /** @type {HTMLElement} */ (element)[name]});
  update(old, ...element.childNodes);
}

/** @param {number} value @param {number} step @param {string[]} units */
function scaled(value, step, units) {
  let unit = 0;
  for (; value >= step && unit < units.length - 1; unit++) value /= step;
  return `${Number(value.toFixed(value < 10 ? 1 : 0))}${units[unit]}`;
}

/** @typedef {(value: number) => string} Format */
/** @type {Format} */ const size = (bytes) => scaled(bytes, 1024, [" B", " KiB", " MiB", " GiB", " TiB", " PiB"]);
/** @type {Format} */ const speed = (bytes) => `${size(bytes)}/s`;
/** @type {Format} */ const count = (number) => scaled(number, 1000, ["", " k", " M"]);
/** @type {Format} */ const micros = (us) => (us ? scaled(us, 1000, [" µs", " ms", " s"]) : "-");
/** @type {Format} */ const moment = (seconds) => (seconds ? new Date(seconds * 1000).toLocaleString() : "never");
/** @param {string} name of an enum's value */
const wordOf = (name) => name.toLowerCase().replaceAll("_", " ");
/** @param {Tag[]} tags */
const tagsText = (tags) => tags.map((tag) => `${tag.name}=${tag.value}`).join(", ");

/** @param {number | null} seconds */
function duration(seconds) {
  if (seconds === null) return "-";
  return seconds < 2 * 86400 ? scaled(seconds, 60, [" s", " min", " h"]) : `${Math.round(seconds / 86400)} d`;
}

/** @param {string} page @param {string | number} name */
const addressOf = (page, name) => `#/${page}/${encodeURIComponent(name)}`;
/** @param {string} page @param {string | number} name */
const link = (page, name) => name !== "" && make("a", {href: addressOf(page, name)}, name);
/** @param {string} text @param {() => void} onclick @param {Attributes} more */
const button = (text, onclick, more = {}) => make("button", {type: "button", onclick, ...more}, text);
/** @param {Content[]} content */
const note = (...content) => make("p", "faint", ...content);
/** @param {string} id @param {string} title @param {Content[]} content */
const section = (id, title, ...content) => make("section", {id}, make("h2", "", title), ...content);
/** @param {string} word */
const stateCell = (word) => make("td", word.split(" ").slice(-1)[0], word);
/** @param {Content[]} content */
const actionsCell = (...content) => make("td", "actions", ...content);

/** @param {number} part @param {number} whole */
function percentCell(part, whole) {
  if (!whole) return "-";
  const value = Math.floor((100 * part) / whole);
  return make("td", "", make("progress", {max: 100, value}), make("span", "percent", `${value} %`));
}

/**
 * A narrow window shows the first five columns, or three and the actions.
 * @param {Content[]} titles @param {Content[][]} rows @param {string} ifEmpty
 */
function table(titles, rows, ifEmpty = "") {
  if (!rows.length && ifEmpty) return note(ifEmpty);
  const body = rows.map((row) => row.map((cell) => (cell instanceof HTMLTableCellElement ? cell : make("td", "", cell))));
  const head = titles.map((title, i) => (title instanceof HTMLTableCellElement ? title
    : make("th", body[0]?.[i].classList.contains("text") ? "text" : "", title)));
  return make("div", "table", make("table", head.some((cell) => cell.className === "actions") ? "with-actions" : "",
    make("thead", "", make("tr", "", head)), make("tbody", "", body.map((cells) => make("tr", {"data-key": cells[0].textContent ?? ""}, cells)))));
}

/** @param {Record<string, Content>} values those that are empty are left out */
const facts = (values) => make("dl", "", Object.entries(values).filter(([, value]) => nodesOf([value]).length)
  .map(([name, value]) => make("div", {"data-key": name}, make("dt", "", name), make("dd", "", value))));

/** @type {Map<string, {page: number, search: string}>} */
const listings = new Map();

/**
 * A long list: its controls, and the items of its present page.
 * @template Item
 * @param {string} id @param {Item[]} all @param {(item: Item) => string} textOf for the search
 * @param {string} hint @returns {[Element, Item[]]}
 */
function listing(id, all, textOf, hint) {
  const view = listings.get(id) ?? {page: 0, search: ""};
  listings.set(id, view);
  const words = view.search.toLowerCase().split(/\s+/).filter(Boolean);
  const items = all.filter((item) => words.every((word) => textOf(item).toLowerCase().includes(word)));
  view.page = Math.max(0, Math.min(view.page, Math.ceil(items.length / PAGE_ROWS) - 1));
  const first = view.page * PAGE_ROWS, shown = items.slice(first, first + PAGE_ROWS);
  /** @param {Partial<typeof view>} changes */
  const change = (changes) => {
    Object.assign(view, changes);
    draw();
  };
  return [make("p", {class: "controls", hidden: all.length <= 5 && !view.search},
    make("input", {type: "search", placeholder: hint, "aria-label": `Search by ${hint.toLowerCase()}`, value: view.search,
      oninput: (event) => change({page: 0, search: /** @type {HTMLInputElement} */ (event.target).value})}),
    make("span", {class: "range", role: "status"}, shown.length ? `${first + 1}–${first + shown.length} of ${items.length}` : "Nothing found"),
    button("Previous", () => change({page: view.page - 1}), {"aria-disabled": String(first === 0)}),
    button("Next", () => change({page: view.page + 1}), {"aria-disabled": String(first + PAGE_ROWS >= items.length)})), shown];
}
