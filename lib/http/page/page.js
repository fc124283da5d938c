// Asks metadata for its state once a second, and shows it. Names and descriptions are users' text:
// they get into the page as text nodes only.
"use strict";

const EVERY_MS = 1000;
const PATIENCE_MS = 5000;
const PLOT_SECONDS = 300;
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

function showTable(section, titles, rows) {
  const cell = (value) => (value instanceof Node ? value : make("td", "", String(value)));
  update($(`${section} table`), [
    make("tr", "", ...titles.map((title) => make("th", "", title))),
    ...rows.map((row) => make("tr", "", ...row.map(cell))),
  ]);
}

function explanationOf(finding) {
  const line = (word, text) => make("p", "", make("b", "", `${word}: `), text);
  const remedies = finding.remedies.flatMap((remedy, i) => [
    line(i ? "Or" : "Remedy", (remedy.machine ? `at ${remedy.machine}, ` : "") + remedy.text),
    ...(remedy.commands.length ? [make("pre", "", remedy.commands.join("\n"))] : []),
  ]);
  return [
    make("summary", "", make("b", "", `${finding.severity}: `), make("span", "", finding.text)),
    line("Since", moment(finding.since)), line("Cause", finding.cause),
    line("Ends when", finding.endsWhen), ...remedies,
  ];
}

function showFindings(findings) {
  const section = $("#findings");
  const left = [...section.children];
  const shown = findings.map((finding) => {
    const key = `${finding.kind} ${finding.subject}`;
    const at = left.findIndex((element) => element.dataset.key === key);
    const element = at < 0 ? make("details", "") : left.splice(at, 1)[0];
    element.dataset.key = key;
    element.className = finding.severity;
    update(element, explanationOf(finding));
    return element;
  });
  left.forEach((element) => element.remove());
  shown.forEach((element, i) => {
    if (section.children[i] !== element) section.insertBefore(element, section.children[i] ?? null);
  });
}

function showPlot(id, title, samples, keys, format) {
  const svgOf = (tag) => document.createElementNS("http://www.w3.org/2000/svg", tag);
  const last = samples.at(-1);
  const top = Math.max(0, ...samples.flatMap((sample) => keys.map((key) => sample[key])));
  const svg = svgOf("svg");
  svg.setAttribute("viewBox", `0 -2 ${PLOT_SECONDS} 104`);
  svg.setAttribute("preserveAspectRatio", "none");
  svg.setAttribute("aria-hidden", "true");
  const caption = make("figcaption", "", title);
  ["read", "write"].forEach((side, i) => {
    const line = svgOf("polyline");
    line.setAttribute("class", side);
    line.setAttribute("points", samples.map((sample) =>
      `${PLOT_SECONDS - (last.time - sample.time)},${100 - (100 * sample[keys[i]]) / (top || 1)}`).join(" "));
    svg.append(line);
    caption.append(make("span", side, `${i ? "╌ writes" : "─ reads"} ${format(last?.[keys[i]] ?? 0)}`));
  });
  update($(id), [caption, make("small", "", `peak: ${format(top)}`), svg]);
}

function showBanner(state, verdict, summary) {
  $("#banner").className = state;
  for (const [id, text] of [["#verdict", verdict], ["#summary", summary]]) {
    if ($(id).textContent !== text) $(id).textContent = text;
  }
  document.title = `${verdict} - libstorpool`;
}

function showCapacity(capacity) {
  const growth = capacity.growthPerDay > 0
    ? `; grows by ${size(capacity.growthPerDay)} per day, full in ${duration(capacity.fullInSeconds)}` : "";
  $("#capacity").textContent = `${size(capacity.stored)} of ${size(capacity.usable)} used${growth}`;
}

function show({status, findings, capacity, governor, disks, volumes, samples}) {
  const worst = findings.find((finding) => finding.severity !== "note")?.severity ?? "good";
  showBanner(worst, `${status.clusterName} is ${status.healthy ? "" : "not "}healthy`, status.summary);
  showFindings(findings);
  $("#alarms").hidden = !status.alarms.length;
  update($("#alarms ul"), status.alarms.slice(-10).map(
    (alarm) => make("li", "", `${moment(alarm.time)}, ${alarm.from}: ${alarm.text}`)));
  showPlot("#requests", "IOPS", samples, ["reads", "writes"], count);
  showPlot("#throughput", "Throughput", samples, ["readBytes", "writtenBytes"], speed);
  showPlot("#latency", "Latency, p99", samples, ["readP99Us", "writeP99Us"], micros);
  $("#work").hidden = !governor.work.length;
  showTable("#work", ["work", "disks", "left", "rate", "time left"], governor.work.map((work) =>
    [work.kind, work.disks, size(work.remainingBytes), speed(work.bytesPerSecond), duration(work.remainingSeconds)]));
  showCapacity(capacity);
  const state = (word) => make("td", word.split(" ").at(-1), word);
  const load = (rates) => [count(rates.reads + rates.writes), micros(Math.max(rates.readP99Us, rates.writeP99Us))];
  showTable("#disks", ["disk", "status", "used", "IOPS", "p99", "node", "class", "size"], disks.map((disk) =>
    [disk.id, state(disk.status), disk.usable ? `${Math.floor((100 * disk.stored) / disk.usable)} %` : "-",
      ...load(disk.perSecond), disk.node, disk.class, size(disk.usable)]));
  showTable("#volumes", ["volume", "status", "size", "IOPS", "p99", "template", "clients"], volumes.map((volume) =>
    [volume.name, state(volume.status), size(volume.size), ...load(volume.perSecond), volume.templateName, volume.clients.join(" ")]));
  $("#more").textContent = status.volumes > volumes.length ? `The busiest ${volumes.length} of ${status.volumes}.` : "";
}

async function poll() {
  try {
    // Without what the address may have of a user and a password, which fetch would refuse.
    const address = new URL("state", location.origin + location.pathname);
    const answer = await fetch(address, {cache: "no-store", signal: AbortSignal.timeout(PATIENCE_MS)});
    if (!answer.ok) throw new Error(await answer.text());
    show(await answer.json());
    document.body.className = "";
  } catch (error) {
    showBanner("critical", "Metadata does not answer", `The data below is stale. ${error.message}`);
    document.body.className = "stale";
  }
  setTimeout(poll, EVERY_MS);
}

poll();
