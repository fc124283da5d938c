// The table of volumes: search, sorting and pages. The list is long and space is counted by the
// nodes, so unlike the load neither is fetched every second.

const PAGE_ROWS = 25;
const LIST_MIN_MS = 5000;
const LIST_MAX_MS = 60000;
const LIST_PATIENCE_MS = 30000;
const compareText = new Intl.Collator(undefined, {numeric: true}).compare;

const view = {volumes: [], used: new Map(), rates: new Map(), column: "IOPS", descending: true, page: 0};
const listing = {version: null, startedMs: -Infinity, busy: false, error: ""};

const ratesOf = (volume, measure) => (view.rates.has(volume.name) ? measure(view.rates.get(volume.name)) : null);
// A column without `format` holds text.
const COLUMNS = {
  volume: {value: (volume) => volume.name},
  status: {value: (volume) => volume.status},
  size: {value: (volume) => volume.size, format: size},
  used: {value: (volume) => view.used.get(volume.globalId) ?? null, format: size},
  IOPS: {value: (volume) => ratesOf(volume, iopsOf), format: count},
  throughput: {value: (volume) => ratesOf(volume, (rates) => rates.readBytes + rates.writtenBytes), format: speed},
  p99: {value: (volume) => ratesOf(volume, latencyOf), format: micros},
  snapshots: {value: (volume) => volume.snapshots, format: String},
  template: {value: (volume) => volume.templateName},
  clients: {value: (volume) => volume.clients.join(" ")},
};

function matchingVolumes() {
  const words = $("#search").value.toLowerCase().split(/\s+/);
  const {value, format} = COLUMNS[view.column];
  const compare = format ? (a, b) => (a ?? -1) - (b ?? -1) : compareText;
  return view.volumes.filter((volume) => words.every((word) => volume.text.includes(word)))
    .sort((a, b) => (view.descending ? -1 : 1) * compare(value(a), value(b)));
}

function drawVolumes() {
  const volumes = matchingVolumes();
  view.page = Math.max(0, Math.min(view.page, Math.ceil(volumes.length / PAGE_ROWS) - 1));
  const first = view.page * PAGE_ROWS;
  const shown = volumes.slice(first, first + PAGE_ROWS);
  update($("#volumes tbody"), shown.map((volume) => row(Object.entries(COLUMNS).map(([title, column]) => {
    const value = column.value(volume);
    if (title === "status") return stateCell(value);
    return value === null ? "-" : (column.format ?? String)(value);
  }))));
  setText("#range", listing.error || (shown.length ? `${first + 1}–${first + shown.length} of ${volumes.length}` : "No volumes"));
  $("#previous").disabled = first === 0;
  $("#next").disabled = first + PAGE_ROWS >= volumes.length;
  for (const header of $("#volumes thead tr").children) {
    header.ariaSort = header.textContent === view.column ? (view.descending ? "descending" : "ascending") : null;
  }
}

async function listVolumes(version) {
  const ageMs = performance.now() - listing.startedMs;
  if (listing.busy || ageMs < (version === listing.version ? LIST_MAX_MS : LIST_MIN_MS)) return;
  Object.assign(listing, {busy: true, startedMs: performance.now()});
  try {
    view.volumes = (await get("volumes", LIST_PATIENCE_MS)).sort((a, b) => compareText(a.name, b.name));
    for (const volume of view.volumes) {
      volume.text = [volume.name, volume.templateName, volume.project, volume.status, ...volume.tags].join(" ").toLowerCase();
    }
    Object.assign(listing, {version, error: ""});
  } catch (error) {
    listing.error = `This list is stale. ${error.message}`;
  }
  listing.busy = false;
  drawVolumes();
}

async function measureSpace() {
  $("#measure").disabled = true;
  setText("#measured", "Measuring used space…");
  try {
    const {used, missing} = await get("space", LIST_PATIENCE_MS);
    view.used = new Map(used);
    setText("#measured", `Used space includes data inherited from snapshots; measured at ${
      new Date().toLocaleTimeString()}. ${missing && `Incomplete: ${missing}`}`);
  } catch (error) {
    setText("#measured", `Used space was not measured. ${error.message}`);
  }
  $("#measure").disabled = false;
  drawVolumes();
}

// `version` changes whenever the list may have changed.
function showVolumes(busiest, version) {
  view.rates = new Map(busiest.filter((volume) => volume.clients.length).map((volume) => [volume.name, volume.perSecond]));
  listVolumes(version);
  drawVolumes();
}

function setUpVolumes() {
  const change = (changes) => {
    Object.assign(view, {page: 0}, changes);
    drawVolumes();
  };
  for (const [column, {format}] of Object.entries(COLUMNS)) {
    const button = make("button", "", column);
    button.onclick = () => change({column, descending: view.column === column ? !view.descending : Boolean(format)});
    $("#volumes thead tr").append(make("th", "", button));
  }
  $("#search").oninput = () => change({});
  $("#previous").onclick = () => change({page: view.page - 1});
  $("#next").onclick = () => change({page: view.page + 1});
  $("#measure").onclick = measureSpace;
  measureSpace();
}
