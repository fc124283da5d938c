// The lists of volumes, of snapshots and of the trash. They are long, and space is counted by the
// nodes, so none is fetched every second.

const sorting = {column: "IOPS", isDescending: true};
/** @type {Record<string, string>} */
const listedVersions = {};

/**
 * @template {{name: string}} Item
 * @param {string} path @param {(a: Item, b: Item) => number} order @returns {Item[] | undefined}
 */
function wholeList(path, order) {
  const version = /** @type {State | undefined} */ (answers.get("state")?.value)?.volumesVersion ?? "";
  return latest(path, version && version === listedVersions[path] ? 60000 : 5000, async () => {
    listedVersions[path] = version;
    return (await send(path)).sort(order);
  });
}

/** @returns {ListedVolume[] | undefined} by name */
const allVolumes = () => wholeList("volumes", (a, b) => compareText(a.name, b.name));
/** @returns {ListedSnapshot[] | undefined} newest first */
const allSnapshots = () => wholeList("snapshots", (/** @type {ListedSnapshot} */ a, b) => b.id - a.id);

const usedSpace = () => latest("space", Infinity, async () => {
  /** @type {{used: [string, number][], missing: string}} */
  const {used, missing} = await send("space");
  return {used: new Map(used), missing, time: new Date().toLocaleTimeString()};
});

/**
 * A column without `format` holds text.
 * @returns {Record<string, {value: (volume: ListedVolume) => string | number | undefined, format?: Format}>}
 */
function volumeColumns() {
  const used = usedSpace()?.used;
  /** @type {Map<number, number>} */
  const snapshots = new Map();
  for (const one of allSnapshots() ?? []) if (!one.deleted) snapshots.set(one.onVolume, (snapshots.get(one.onVolume) ?? 0) + 1);
  const busiest = ask("TrafficList", {volumesMax: 100})?.volumes ?? [];
  const rates = new Map(busiest.filter((one) => one.clients.length).map((one) => [one.name, one.rates]));
  /** @param {(rates: Rates) => number} measure @returns {(volume: ListedVolume) => number | undefined} */
  const load = (measure) => (volume) => {
    const own = rates.get(volume.name);
    return own && measure(own);
  };
  return {
    volume: {value: (volume) => volume.name},
    status: {value: (volume) => volume.status},
    size: {value: (volume) => volume.size, format: size},
    used: {value: (volume) => used?.get(volume.globalId), format: size},
    IOPS: {value: load((own) => own.readsPerSecond + own.writesPerSecond), format: count},
    throughput: {value: load((own) => own.readBytesPerSecond + own.writtenBytesPerSecond), format: speed},
    p99: {value: load((own) => Math.max(own.readP99Us, own.writeP99Us)), format: micros},
    snapshots: {value: (volume) => snapshots.get(volume.id) ?? 0, format: String},
    template: {value: (volume) => volume.templateName},
    clients: {value: (volume) => volume.clients.join(" ")},
  };
}

/** @param {string} column @param {boolean} isNumeric */
function sortingHeader(column, isNumeric) {
  const order = sorting.isDescending ? "descending" : "ascending";
  return make("th", {"aria-sort": column === sorting.column && order}, button(column, () => {
    Object.assign(sorting, {column, isDescending: sorting.column === column ? !sorting.isDescending : isNumeric});
    Object.assign(listings.get("volumes") ?? {}, {page: 0});
    draw();
  }));
}

function volumesSection() {
  const columns = volumeColumns(), {value, format} = columns[sorting.column];
  const all = allVolumes(), space = usedSpace(), templates = templateNames();
  const sorted = [...all ?? []].sort((a, b) => (sorting.isDescending ? -1 : 1) * (
    format ? Number(value(a) ?? -1) - Number(value(b) ?? -1) : compareText(String(value(a)), String(value(b)))));
  const [controls, shown] = listing("volumes", sorted,
    (one) => [one.name, one.templateName, one.project, one.status, ...one.tags].join(" "), "Name, template, status or tag");
  const measureAgain = () => {
    answers.delete("space");
    draw();
  };
  return make("section", {id: "volumes"},
    make("div", "controls", make("h2", "", "Volumes"), templates && offer("Create volume", () => createVolume(templates))), controls,
    table(Object.entries(columns).map(([title, column]) => sortingHeader(title, Boolean(column.format))),
      shown.map((volume) => [link("volume", volume.name), stateCell(volume.status), ...Object.values(columns).slice(2).map((column) => {
        const cell = column.value(volume);
        return typeof cell === "number" ? column.format?.(cell) : cell ?? "-";
      })]), all ? "No volumes." : "Loading…"),
    make("p", "controls faint", make("span", {id: "measured"}, space
      ? `Used space includes data inherited from snapshots; measured at ${space.time}. ${space.missing && `Incomplete: ${space.missing}`}`
      : "Measuring used space…"), button("Measure again", measureAgain)));
}

/** @param {Volume} [volume] only its own, also those that it has left by a revert or a move */
function snapshotsSection(volume) {
  const all = allSnapshots()?.filter((one) => !one.deleted && (!volume || one.onVolume === volume.id));
  const [controls, shown] = listing(`snapshots ${volume?.globalId}`, all ?? [], (one) => [one.name, one.volumeName, ...one.tags].join(" "), "Name or tag");
  return section("snapshots", "Snapshots", controls, table(["snapshot", "taken", volume ? "size" : "volume", actionsCell()], shown.map((one) => [
    [link("volume", one.name), one.bound && note("bound"), one.deleteAtSeconds > 0 && note(`until ${moment(one.deleteAtSeconds)}`)],
    moment(one.createdSeconds), volume ? size(one.sizeBytes) : one.onVolume ? link("volume", one.volumeName) : "-",
    actionsCell(volume && offer("Revert", () => revertVolume(volume, one)), offer("Clone", () => cloneVolume({...one, snapshot: true})),
      isOwn(one) && offer("Delete", () => deleteVolume({...one, snapshot: true}, one.version)))]), all ? "None." : "Loading…"));
}

/** @returns {Content[]} */
function trashPage() {
  const trash = ask("TrashList", {}, 10000);
  if (!trash) return [];
  const [controls, shown] = listing("trash", [...trash.volumes].reverse(), (one) => one.volume.name, "Name");
  return [section("trash", "Trash", controls,
    table(["volume", "deleted", "purged in", "size", "stored", "global id", actionsCell()], shown.map(({volume, leftSeconds, storedBytes}) => [
      volume.name, moment(volume.trash.deletedSeconds), volume.trash.held ? "held" : duration(leftSeconds),
      size(volume.sizeBytes), storedBytes === null ? "-" : size(storedBytes), volume.globalId,
      actionsCell(offer("Undelete", () => undeleteVolume(volume)), offer("Purge", () => purgeVolume(volume)))]), "The trash is empty."),
    note(trash.retentionSeconds ? `Deleted volumes stay here for ${duration(trash.retentionSeconds)}, unless space runs out.`
      : "The trash is off, so deleted volumes are lost at once. 'storpoolctl mgmtConfig trashRetention 24h' turns it on."))];
}
