// Elements, number formats and requests that all parts of the dashboard share. Names and
// descriptions are users' text: they get into the page as text nodes only.
"use strict";

const $ = (selector) => document.querySelector(selector);

function make(tag, className, ...children) {
  const element = document.createElement(tag);
  if (className) element.className = className;
  element.append(...children);
  return element;
}

function scaled(value, step, units) {
  let unit = 0;
  for (; value >= step && unit < units.length - 1; unit++) value /= step;
  return `${Number(value.toFixed(value < 10 ? 1 : 0))}${units[unit]}`;
}

const size = (bytes) => scaled(bytes, 1024, [" B", " KiB", " MiB", " GiB", " TiB", " PiB"]);
const speed = (bytes) => `${size(bytes)}/s`;
const count = (number) => scaled(number, 1000, ["", " k", " M"]);
const micros = (us) => (us ? scaled(us, 1000, [" µs", " ms", " s"]) : "-");
const moment = (seconds) => new Date(seconds * 1000).toLocaleString();

function duration(seconds) {
  if (seconds === null) return "-";
  return seconds < 86400 ? scaled(seconds, 60, [" s", " min", " h"]) : `${Math.round(seconds / 86400)} d`;
}

// Only what has changed is touched, so that a command can be selected and copied.
function update(parent, children) {
  children.forEach((child, i) => {
    const old = parent.children[i];
    if (!old) parent.append(child);
    else if (!old.isEqualNode(child)) old.replaceWith(child);
  });
  while (parent.children.length > children.length) parent.lastElementChild.remove();
}

function setText(selector, text) {
  if ($(selector).textContent !== text) $(selector).textContent = text;
}

const iopsOf = (rates) => rates.reads + rates.writes;
const latencyOf = (rates) => Math.max(rates.readP99Us, rates.writeP99Us);
const stateCell = (word) => make("td", word.split(" ").at(-1), word);
const row = (cells) => make("tr", "", ...cells.map((cell) => (cell instanceof Node ? cell : make("td", "", String(cell)))));
const tableRows = (titles, rows) => [row(titles.map((title) => make("th", "", title))), ...rows.map(row)];
const showTable = (section, titles, rows) => update($(`${section} table`), tableRows(titles, rows));

function percentCell(part, whole) {
  if (!whole) return "-";
  const bar = Object.assign(make("progress", ""), {max: 100, value: Math.floor((100 * part) / whole)});
  return make("td", "", bar, make("span", "percent", `${bar.value} %`));
}

async function get(path, patienceMs) {
  // Without what the address may have of a user and a password, which fetch would refuse.
  const address = new URL(path, location.origin + location.pathname);
  const answer = await fetch(address, {cache: "no-store", signal: AbortSignal.timeout(patienceMs)});
  if (!answer.ok) throw new Error(await answer.text());
  return answer.json();
}
