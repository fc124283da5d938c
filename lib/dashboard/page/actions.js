// The changes that the pages offer. Each gives the same request as its storpoolctl line, but names
// the volume by its id or version: the name may mean another one by the time that the user confirms.

const UNITS = "BKMGTP";
const SIZE = {pattern: " *\\d{1,15}(\\.\\d+)? *([KMGTPkmgtp]i?[Bb]?|[Bb]) *", hint: "With a unit, such as 100G"};
/** @type {Record<string, number>} */
const MAINTENANCE_SECONDS = {"30m": 1800, "2h": 7200, "8h": 28800, "24h": 86400};

/**
 * As storpoolctl reads it; NaN if it is no size.
 * @param {string} text
 */
function bytesOf(text) {
  const [, number, unit = "B"] = /^([\d.]+) *([BKMGTP])/.exec(text.toUpperCase()) ?? [];
  const bytes = Number(number) * 1024 ** UNITS.indexOf(unit);
  return Number.isInteger(Number(number)) ? bytes : Math.ceil(bytes / 512) * 512;
}

/** @param {number} bytes */
function exactSize(bytes) {
  let unit = 0;
  for (; bytes && bytes % 1024 === 0 && unit < UNITS.length - 1; unit++) bytes /= 1024;
  return `${bytes}${UNITS[unit]}`;
}

/** @param {string} text */
const sizeWord = (text) => text.replaceAll(" ", "") || "SIZE";
/** @param {string} value @returns {Field} */
const newName = (value) => ({label: "Name", value, pattern: " *[\\w.:\\-]+ *", hint: "Letters, digits and _ - . :"});
const templateNames = () => ask("TemplateList", {}, 10000)?.templates.map((one) => one.template.name);
/** @param {{globalId: string}} volume */
const idOf = ({globalId}) => `~${globalId}`;
/** @param {string} name of a new volume */
const obstacleToName = (name) => [allVolumes(), allSnapshots()].some((all) => all?.some((one) => one.name === name)) && `The name ${name} is in use.`;
/** @param {string} name @returns {Pick<Plan, "done" | "next">} */
const created = (name) => ({done: `Volume ${name} was created.`, next: addressOf("volume", name)});

/** @param {string[]} templates @returns {Action} */
const createVolume = (templates) => ({
  title: "Create a volume",
  fields: {name: newName(access()?.prefix ?? ""), size: {label: "Size", ...SIZE},
    template: {label: "Template", choices: templates, value: templates.includes("default") ? "default" : templates[0]}},
  plan: ({name, size: text, template}) => ({
    words: ["volume", name || "NAME", "create", "size", sizeWord(text), "template", template],
    call: call("VolumeCreate", {name, sizeBytes: bytesOf(text), templateName: template}), ...created(name)}),
});

/** @param {Pick<Volume, "name" | "globalId" | "snapshot">} source @returns {Action} */
const cloneVolume = ({name: source, globalId, snapshot}) => ({
  title: `Clone ${source}`,
  fields: {name: newName(`${source.replace(/[^\w.:-]/g, "-")}-clone`)},
  plan: ({name}) => ({
    words: ["volume", name || "NAME", "create", snapshot ? "parent" : "baseOn", source],
    call: call("VolumeCreate", {name, [snapshot ? "parent" : "baseOn"]: idOf({globalId})}), ...created(name)}),
});

/** @param {VolumeInfoAnswer} info @returns {Action} */
const resizeVolume = ({volume, volume: {name, sizeBytes: before}, version}) => ({
  title: `Resize ${name}`,
  fields: {size: {label: "Size", value: exactSize(before), ...SIZE}},
  plan({size: text}) {
    const sizeBytes = bytesOf(text), shrinkOk = sizeBytes < before;
    return {
      words: ["volume", name, "update", "size", sizeWord(text), ...(shrinkOk ? ["shrinkOk"] : [])],
      call: call("VolumeUpdate", {name: idOf(volume), sizeBytes, shrinkOk, runIfVersionIs: shrinkOk ? version : ""}),
      warning: shrinkOk && Boolean(ask("AttachList", {volume: name})?.attachments.length) && "It is attached, and may be in use.",
      done: `Volume ${name} has ${size(sizeBytes)} now.`,
      loss: shrinkOk ? {name, text: `The last ${size(before - sizeBytes)} of ${name} will be lost. Shrink its file system first.`} : undefined};
  },
});

/** @param {Volume} volume @returns {Action} */
const takeSnapshot = ({name: volume, globalId}) => ({
  title: `Snapshot ${volume}`,
  fields: {name: {...newName(""), isOptional: true, hint: "Empty: the volume's name, @ and a number"}},
  plan: ({name}) => ({words: ["volume", volume, "snapshot", ...(name ? [name] : [])],
    call: call("SnapshotCreate", {volumes: [{volume: idOf({globalId}), name}]}), done: `A snapshot of ${volume} was taken.`}),
});

/**
 * Bound snapshots end with the last volume or snapshot that descends from them.
 * @param {(snapshot: ListedSnapshot) => boolean} isAtRisk
 */
function lossOfBound(isAtRisk) {
  const names = allSnapshots()?.filter((one) => one.bound && !one.deleted && isAtRisk(one)).map((one) => one.name) ?? [];
  const list = `${names.slice(0, 5).join(", ")}${names.length > 5 ? ` and ${names.length - 5} more` : ""}`;
  return names.length ? ` Bound snapshots will be lost too, unless something else descends from them: ${list}.` : "";
}

/** @param {Volume} volume @param {ListedSnapshot} snapshot @returns {Action} */
const revertVolume = ({name, id, globalId}, snapshot) => ({
  title: `Revert ${name} to ${snapshot.name}`,
  text: () => "The volume must be detached. It keeps its size.",
  plan: () => ({words: ["volume", name, "revert", snapshot.name],
    call: call("VolumeRevert", {name: idOf({globalId}), toSnapshot: idOf(snapshot)}), done: `Volume ${name} was reverted to ${snapshot.name}.`,
    loss: {name, text: `Everything written to ${name} since ${moment(snapshot.createdSeconds)} will be lost, unless a later snapshot has it.${
      lossOfBound((one) => one.onVolume === id && one.id !== snapshot.id)}`}}),
});

/** @param {VolumeInfoAnswer} info @param {string[]} templates @returns {Action} */
const moveVolume = ({volume, volume: {name}, table: {replication}}, templates) => ({
  title: `Move ${name}`,
  text: () => "It gets the template's copies and disks, and keeps its limits. Its data is copied in the background, and it stays usable.",
  fields: {template: {label: "Template", choices: templates}},
  plan({template}) {
    const copies = ask("TemplateList", {}, 10000)?.templates.find((one) => one.template.name === template)?.template.replication ?? replication;
    return {
      words: ["volume", name, "update", "template", template],
      call: call("VolumeUpdate", {name: idOf(volume), templateName: template}), done: `The move of ${name} to ${template} has been started.`,
      warning: copies < replication && `Its ${replication} copies become ${copies}.${copies === 1 ? " The loss of one disk then loses data." : ""}`};
  },
});

/** @param {Volume} volume @returns {Action} */
function limitVolume({name, globalId, project, limits}) {
  const before = {iops: String(limits.iops || ""), bw: limits.bandwidthBytes ? exactSize(limits.bandwidthBytes) : ""};
  return {
    title: `Limit ${name}`,
    text: () => `An empty field means no limit${project ? " but its project's" : ""}.${limits.perGib ? " These limits are for each GiB of its size." : ""}`,
    fields: {
      iops: {label: "IOPS", value: before.iops, isOptional: true, pattern: " *[1-9]\\d* *"},
      bw: {label: "Throughput per second", value: before.bw, isOptional: true, ...SIZE, hint: "With a unit, such as 200M"}},
    // What the user has not touched is left to others.
    plan({iops, bw}) {
      const setsBw = bw !== before.bw, setsIops = iops !== before.iops || !setsBw;
      return {
        words: ["volume", name, "update", ...(setsIops ? ["iops", iops || "-"] : []), ...(setsBw ? ["bw", bw ? sizeWord(bw) : "-"] : [])],
        call: call("VolumeUpdate", {name: idOf({globalId}),
          limits: {...(setsIops && {iops: Number(iops)}), ...(setsBw && {bandwidthBytes: bw ? bytesOf(bw) : 0})}}),
        done: `The limits of ${name} were set.`};
    }};
}

/** @typedef {Pick<Volume, "name" | "id" | "lineage" | "snapshot" | "sizeBytes">} Deleted */

/** @param {Deleted} volume */
function lossOfDeletion({name, id, lineage, snapshot, sizeBytes}) {
  if (snapshot) {
    return `The snapshot ${name} will be lost for good. Volumes that were cloned from it keep their data.${
      lossOfBound((one) => one.lineage === lineage && one.id < id)}`;
  }
  const seconds = ask("TrashList", {}, 30000)?.retentionSeconds;
  return `All data of ${name} (${size(sizeBytes)}) will be lost ${seconds ? `after ${duration(seconds)} in the trash, or sooner if space runs out`
    : `for good${seconds === 0 ? ", because the cluster has no trash" : ", unless the cluster has a trash"}`}.${
    lossOfBound((one) => one.onVolume === id || one.clones.includes(name)) || " Its snapshots stay."} Its backups stay.`;
}

/** @param {Deleted} volume @param {string} version @param {string} [next] @returns {Action} */
function deleteVolume(volume, version, next) {
  const {name, snapshot} = volume;
  return {
    title: `Delete ${name}`,
    plan: () => ({words: [snapshot ? "snapshot" : "volume", name, "delete", name],
      call: call("VolumeDelete", {name, snapshot, runIfVersionIs: version}), next,
      done: `${snapshot ? "Snapshot" : "Volume"} ${name} was deleted.`, loss: {name, text: lossOfDeletion(volume)}})};
}

/** @param {Volume} volume in the trash @returns {Action} */
const undeleteVolume = ({name: former, globalId}) => ({
  title: `Undelete ${former}`,
  fields: {name: newName(former)},
  plan: ({name}) => ({words: ["volume", `~${globalId}`, "undelete", ...(name === former ? [] : ["rename", name || "NAME"])],
    call: call("VolumeUndelete", {name: `~${globalId}`, rename: name === former ? "" : name}),
    obstacle: obstacleToName(name), done: `Volume ${name} is back.`, next: addressOf("volume", name)}),
});

/** @param {Volume} volume in the trash @returns {Action} */
const purgeVolume = ({name, lineage, globalId, sizeBytes}) => ({
  title: `Purge ${name}`,
  plan: () => ({words: ["trash", "purge", `~${globalId}`], call: call("TrashPurge", {name: `~${globalId}`}),
    done: `Volume ${name} was purged.`, loss: {name: name || `~${globalId}`,
      text: `All data of ${name} (${size(sizeBytes)}) will be lost for good.${
        lossOfBound((one) => one.lineage === lineage) || " So will any bound snapshot that only it descends from."}`}}),
});

/** @param {Volume} volume @param {string[]} locations @returns {Action} */
const backUpVolume = ({name}, locations) => ({
  title: `Start a backup of ${name}`,
  fields: {location: {label: "Location", choices: locations}},
  plan: ({location}) => ({words: ["volume", name, "backup", location],
    call: call("BackupJobCreate", {kind: "BACKUP", location, volumes: [name]}), done: `The backup of ${name} has been requested.`}),
});

/** @param {BackupInfo} backup @returns {Action} */
const restoreBackup = ({id, location, volume, createdSeconds}) => ({
  title: `Restore ${volume} as of ${moment(createdSeconds)}`,
  text: () => "This makes a new volume, which appears when it is complete.",
  fields: {name: newName(`${volume}-restored`)},
  plan: ({name}) => ({words: ["backup", "restore", location, id, name || "NAME"], next: "#/backups", obstacle: obstacleToName(name),
    call: call("BackupJobCreate", {kind: "RESTORE", location, backup: id, target: {name}}), done: `The restore to ${name} has been requested.`}),
});

/** @param {number} disk @param {boolean} drains @returns {Action} */
const drainDisk = (disk, drains) => ({
  title: drains ? `Drain disk ${disk}` : `Stop draining disk ${disk}`,
  text: () => (drains ? "Its data moves to other disks, if they have room. Volumes keep all their copies meanwhile." : "Data moves back to it."),
  plan: () => ({words: ["disk", disk, drains ? "softEject" : "softEjectCancel"],
    call: call("DiskUpdate", {disk, softEject: drains ? "SOFT_EJECT_ON" : "SOFT_EJECT_OFF"}),
    done: drains ? `Disk ${disk} is marked for draining. This page shows the progress, or what prevents it.` : `Disk ${disk} is no longer drained.`}),
});

/** @param {number} node @returns {Action} */
const startMaintenance = (node) => ({
  title: `Start the maintenance of node ${node}`,
  text() {
    const {obstacles, notes} = ask("MaintenanceStatus", {node}) ?? {obstacles: [], notes: []};
    return [make("p", "", "This does not stop the node. For that time, its data is not rebuilt elsewhere when it is down."),
      ...obstacles.map((text) => make("p", "critical", make("b", "", "Not now: "), text)), ...notes.map((text) => note(`Note: ${text}`))];
  },
  fields: {time: {label: "Duration", choices: Object.keys(MAINTENANCE_SECONDS)}, description: {label: "Reason", isOptional: true}},
  plan: ({time, description}) => ({
    words: ["maintenance", "set", "node", node, "duration", time, ...(description ? ["description", description] : [])],
    call: call("MaintenanceSet", {node, durationSeconds: MAINTENANCE_SECONDS[time], description}), done: `Node ${node} may be stopped now.`}),
});

/** @param {number} node @returns {Action} */
const completeMaintenance = (node) => ({
  title: `Complete the maintenance of node ${node}`,
  plan: () => ({words: ["maintenance", "complete", "node", node], call: call("MaintenanceComplete", {node}),
    done: `The maintenance of node ${node} has ended.`}),
});
