// Line plots of load and space, for the last five minutes or the last day.

/** @typedef {{seconds: number, step: number, labels: string[]}} Span `step`: between two samples */
/** @type {Record<string, Span>} */
const SPANS = {
  "5 minutes": {seconds: 300, step: 1, labels: ["-5 min", "-2.5 min", "now"]},
  "24 hours": {seconds: 86400, step: 300, labels: ["-24 h", "-12 h", "now"]},
};
let shownSpan = "5 minutes";
/** @type {{subject: string, samples: Sample[]}} */
const recent = {subject: "", samples: []};

/**
 * The top of the axis: it and its half are round in units that grow by `step`.
 * @param {number} peak @param {number} step
 */
function axisTop(peak, step) {
  let unit = 1;
  while (peak > unit * step) unit *= step;
  return unit * ([2, 4, 10, 20, 40, 100, 200, 400].find((factor) => unit * factor >= peak) ?? step);
}

/** @param {string} id @param {string} title @param {Sample[]} samples @param {Record<string, keyof Sample>} lines @param {Format} format */
function plot(id, title, samples, lines, format, step = 1000) {
  const span = SPANS[shownSpan], last = samples[samples.length - 1];
  const top = axisTop(Math.max(0, ...samples.flatMap((sample) => Object.values(lines).map((key) => sample[key] ?? 0))), step);
  // A gap in the samples is a gap in the line, and a single sample is a dot.
  /** @param {keyof Sample} key */
  const pathOf = (key) => samples.map((sample, i) => {
    const point = `${(1000 * (1 - (last.time - sample.time) / span.seconds)).toFixed(1)},${(100 - (100 * (sample[key] ?? 0)) / top).toFixed(1)}`;
    return i && sample.time - samples[i - 1].time <= span.step + 4 ? `L${point}` : `M${point}h0`;
  }).join("");
  const sides = Object.entries(lines).map(([name, key], i) => ({name, key, kind: i ? "write" : "read"}));
  /** @param {string} name @param {string[]} labels */
  const axis = (name, labels) => make("div", name, labels.map((label) => make("small", "", label)));
  return make("figure", {id},
    make("figcaption", "", make("strong", "", title),
      sides.map(({name, key, kind}, i) => make("span", kind, `${i ? "╌" : "─"} ${name} ${format(last?.[key] ?? 0)}`))),
    axis("y-axis", [format(top), format(top / 2), "0"]),
    make("svg", {viewBox: "0 0 1000 100", preserveAspectRatio: "none", "aria-hidden": "true"},
      make("path", {d: "M0 0H1000M0 50H1000M0 100H1000"}), sides.map(({key, kind}) => make("path", {class: kind, d: pathOf(key)}))),
    axis("x-axis", span.labels));
}

/**
 * Of a volume or disk, the last minutes are only what this page has seen.
 * @param {string} subject @param {Rates} [rates]
 */
function recentSamples(subject, rates) {
  const time = Math.floor(Date.now() / 1000);
  const kept = recent.subject === subject ? recent.samples.filter((sample) => sample.time > time - 300 && sample.time < time) : [];
  if (rates) {
    kept.push({time, reads: rates.readsPerSecond, writes: rates.writesPerSecond, readBytes: rates.readBytesPerSecond,
      writtenBytes: rates.writtenBytesPerSecond, readP99Us: rates.readP99Us, writeP99Us: rates.writeP99Us});
  }
  return Object.assign(recent, {subject, samples: kept}).samples;
}

/** @param {string} title @param {string} subject of the history @param {Sample[]} lastMinutes */
function loadSection(title, subject, lastMinutes) {
  const isDay = shownSpan !== "5 minutes";
  /** @type {Sample[]} */
  const samples = isDay ? latest(`history ${subject}`, 10000, () => send(`history/${subject}`)) ?? [] : lastMinutes;
  /** @param {string} name */
  const choice = (name) => button(name, () => {
    shownSpan = name;
    draw();
  }, {"aria-pressed": String(name === shownSpan)});
  return make("section", {id: "load"}, make("div", "controls", make("h2", "", title), Object.keys(SPANS).map(choice)),
    make("div", "cards",
      plot("requests", "IOPS", samples, {reads: "reads", writes: "writes"}, count),
      plot("throughput", "Throughput", samples, {reads: "readBytes", writes: "writtenBytes"}, speed, 1024),
      plot("latency", "Latency, p99", samples, {reads: "readP99Us", writes: "writeP99Us"}, micros),
      isDay && !subject.startsWith("volume") && plot("space", "Raw space", samples, {used: "stored", size: "usable"}, size, 1024)),
    isDay && note(samples.length ? `Averages of five minutes, from ${moment(samples[0].time)} to ${
      moment(Math.min(samples[samples.length - 1].time + SPANS[shownSpan].step, Date.now() / 1000))}.` : "Nothing has been recorded yet."));
}
