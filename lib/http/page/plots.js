// Line plots of the last five minutes, for reads and for writes.

const PLOT_SECONDS = 300;

function makeSvg(tag, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children);
  return element;
}

// The top of the axis: it and its half are round numbers in units that grow by `step`.
function axisTop(peak, step) {
  let unit = 1;
  while (peak > unit * step) unit *= step;
  return unit * [2, 4, 10, 20, 40, 100, 200, 400, step].find((factor) => unit * factor >= peak);
}

function showPlot(id, title, samples, keys, format, step = 1000) {
  const last = samples.at(-1);
  const top = axisTop(Math.max(0, ...samples.flatMap((sample) => keys.map((key) => sample[key]))), step);
  const svg = makeSvg("svg", {viewBox: `0 0 ${PLOT_SECONDS} 100`, preserveAspectRatio: "none", "aria-hidden": "true"},
    makeSvg("path", {d: [0, 50, 100].map((y) => `M0 ${y}H${PLOT_SECONDS}`).join("")}));
  const caption = make("figcaption", "", make("strong", "", title));
  ["read", "write"].forEach((side, i) => {
    const points = samples.map((sample) =>
      `${PLOT_SECONDS - (last.time - sample.time)},${100 - (100 * sample[keys[i]]) / top}`);
    svg.append(makeSvg("polyline", {class: side, points: points.join(" ")}));
    caption.append(make("span", side, `${i ? "╌ writes" : "─ reads"} ${format(last?.[keys[i]] ?? 0)}`));
  });
  const axis = (name, labels) => make("div", name, ...labels.map((label) => make("small", "", label)));
  update($(id), [caption, axis("y-axis", [format(top), format(top / 2), "0"]), svg,
    axis("x-axis", ["-5 min", "-2.5 min", "now"])]);
}
