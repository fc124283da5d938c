// The page of one volume or snapshot.

const CHUNK_BYTES = 32 * 2 ** 20;

/** @param {Limits} limits */
const limitsText = ({iops, bandwidthBytes}) =>
  [iops && `${iops} IOPS`, bandwidthBytes && speed(bandwidthBytes)].filter(Boolean).join(", ") || "none";

/** @param {Attachment} attachment */
const deviceCell = ({blockDevice, vhostSocket, device}) => make("td", "text", blockDevice || vhostSocket || device);

/** @param {VolumeInfoAnswer} info */
function volumeActions(info) {
  const {volume} = info, others = templateNames()?.filter((name) => name !== volume.templateName) ?? [];
  if (volume.deleted) return [];
  const last = [offer("Clone", () => cloneVolume(volume)), isOwn(volume) && offer("Delete", () => deleteVolume(volume, info.version, "#/volumes"))];
  if (volume.snapshot) return last;
  const locations = backupStatus()?.locations.map((location) => location.name) ?? [];
  return [
    offer("Resize", () => resizeVolume(info)), offer("Snapshot", () => takeSnapshot(volume)), offer("Limit", () => limitVolume(volume)),
    others.length > 0 && offer("Move", () => moveVolume(info, others)),
    locations.length > 0 && offer("Back up", () => backUpVolume(volume, locations)), ...last];
}

/** @param {VolumeInfoAnswer} info @param {VolumeStatus} [status] */
function volumeFacts({volume, table: {replication}, limitsInForce, parentName, onVolume}, status) {
  const space = isOwn(volume) && ask("SpaceList", {names: [volume.name], snapshots: volume.snapshot}, 15000)?.all[0];
  return facts({
    Status: status && [make("b", status.status.split(" ").slice(-1)[0], status.status), status.reason && `: ${status.reason}`],
    Work: status && [status.migrating && "moving", status.chainsToMove > 0 && `${status.chainsToMove} of ${status.chains} chains left`,
      status.work && `${status.work}: ${status.workDone} of ${status.workAll} chunks`].filter(Boolean).join("; "),
    Size: size(volume.sizeBytes), [volume.snapshot ? "Freed if deleted" : "Used"]: space && size(space.spaceUsedBytes),
    Template: volume.templateName, Copies: replication, Limits: !volume.snapshot && limitsText(limitsInForce),
    "Snapshot of": onVolume !== "-" && link("volume", onVolume), Parent: link("volume", parentName), Project: volume.project,
    Created: moment(volume.createdSeconds), "Global id": volume.globalId, Tags: tagsText(volume.tags)});
}

/** @param {VolumeInfoAnswer} info @param {VolumeStatus} [status] */
const factsSection = (info, status) => make("section", {id: "facts"},
  make("div", "controls", make("h2", "", `${info.volume.snapshot ? "Snapshot" : "Volume"} ${info.volume.name}`), volumeActions(info)),
  volumeFacts(info, status));

/** @param {VolumeDescribeAnswer} description */
function copiesSection({info: {volume}, chains, firstChain}) {
  const chunks = Math.ceil(volume.sizeBytes / CHUNK_BYTES);
  /** @type {Map<number, {serving: number, wanted: number}>} */
  const shares = new Map();
  chains.forEach((row, index) => {
    const held = Math.ceil((chunks - ((index - firstChain + chains.length) % chains.length)) / chains.length);
    for (const id of held > 0 ? new Set([...row.disks, ...row.wanted]) : []) {
      const {serving = 0, wanted = 0} = shares.get(id) ?? {};
      shares.set(id, {serving: serving + (row.disks.includes(id) ? held : 0), wanted: wanted + (row.wanted.includes(id) ? held : 0)});
    }
  });
  const disks = new Map(ask("DiskList", {}, 5000)?.disks.map((one) => [one.disk.id, one]));
  const [controls, shown] = listing(`copies ${volume.globalId}`, [...shares].sort(([a], [b]) => a - b),
    ([id]) => `${id} ${disks.get(id)?.host}`, "Disk or host");
  return section("copies", "Copies", controls, table(["disk", "host", "status", "has a copy of", "planned"], shown.map(([id, {serving, wanted}]) => {
    const disk = disks.get(id);
    return [isTenant() ? id : link("disk", id), link("host", disk?.host ?? "") || "-", disk ? stateCell(statusOfDisk(disk)) : "-",
      percentCell(serving, chunks), `${Math.floor((100 * wanted) / chunks)} %`];
  })));
}

/** @param {Volume} volume or a snapshot */
function clonesSection(volume) {
  const all = allSnapshots()?.filter((one) => (volume.snapshot ? one.id : one.onVolume) === volume.id)
    .flatMap((one) => one.clones.map((name) => ({name, origin: one.name}))).sort((a, b) => compareText(a.name, b.name));
  const [controls, shown] = listing(`clones ${volume.globalId}`, all ?? [], (one) => one.name, "Name");
  return section("clones", "Clones", controls, table(["volume", "from snapshot"],
    shown.map((one) => [link("volume", one.name), one.origin]), all ? "None." : "Loading…"));
}

/** @param {string} name @returns {Content[]} */
function volumePage(name) {
  const description = ask("VolumeDescribe", {name});
  if (!description) return [];
  const {info, info: {volume}} = description, subject = `volume/${volume.globalId}`;
  if (!isOwn(volume)) return [factsSection(info)];
  const attachments = ask("AttachList", {volume: name})?.attachments ?? [];
  const rates = ask("TrafficList", {volume: name}, 1000)?.volumes.find((one) => one.name === volume.name)?.rates;
  return [
    factsSection(info, ask("VolumeStatus", {name})?.volumes[0]),
    (!volume.snapshot || attachments.length > 0) && loadSection("Load", subject, recentSamples(subject, rates)),
    section("attachments", "Attachments", table(["client", "host", "access", "device"], attachments.map((one) => [
      one.client, isTenant() ? one.host : link("host", one.host), wordOf(one.rights), deviceCell(one)]), "None.")),
    !volume.snapshot && snapshotsSection(volume), clonesSection(volume),
    !volume.snapshot && backupsSection(volume.name), copiesSection(description)];
}
