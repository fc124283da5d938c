// The changes that the pages offer. Each gives the same request as its storpoolctl line.

const UNITS = "BKMGTP";
const SIZE = {pattern: " *\\d+(\\.\\d+)? *([KMGTPkmgtp]i?[Bb]?|[Bb]) *", hint: "With a unit, such as 100G"};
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

/** @param {Volume} source a volume or a snapshot @returns {Action} */
const cloneVolume = ({name: source, snapshot}) => ({
  title: `Clone ${source}`,
  fields: {name: newName(`${source.replace(/[^\w.:-]/g, "-")}-clone`)},
  plan: ({name}) => ({
    words: ["volume", name || "NAME", "create", snapshot ? "parent" : "baseOn", source],
    call: call("VolumeCreate", {name, ...(snapshot ? {parent: source} : {baseOn: source})}), ...created(name)}),
});

/** @param {VolumeInfoAnswer} info @returns {Action} */
const resizeVolume = ({volume: {name, sizeBytes: before}, version}) => ({
  title: `Resize ${name}`,
  fields: {size: {label: "Size", value: exactSize(before), ...SIZE}},
  plan({size: text}) {
    const sizeBytes = bytesOf(text), shrinkOk = sizeBytes < before;
    return {
      words: ["volume", name, "update", "size", sizeWord(text), ...(shrinkOk ? ["shrinkOk"] : [])],
      call: call("VolumeUpdate", {name, sizeBytes, shrinkOk, runIfVersionIs: shrinkOk ? version : ""}),
      done: `Volume ${name} has ${size(sizeBytes)} now.`,
      loss: shrinkOk ? {name, text: `The last ${size(before - sizeBytes)} of ${name} will be lost. Shrink its file system first.`} : undefined};
  },
});

/** @param {Volume} volume @returns {Action} */
const takeSnapshot = ({name: volume}) => ({
  title: `Snapshot ${volume}`,
  fields: {name: {...newName(""), isOptional: true, hint: "Empty: the volume's name, @ and a number"}},
  plan: ({name}) => ({words: ["volume", volume, "snapshot", ...(name ? [name] : [])],
    call: call("SnapshotCreate", {volumes: [{volume, name}]}), done: `A snapshot of ${volume} was taken.`}),
});

/** @param {Volume} volume @param {Volume} snapshot @returns {Action} */
const revertVolume = ({name}, snapshot) => ({
  title: `Revert ${name} to ${snapshot.name}`,
  text: () => "The volume must be detached. It keeps its size and its snapshots.",
  plan: () => ({words: ["volume", name, "revert", snapshot.name],
    call: call("VolumeRevert", {name, toSnapshot: snapshot.name}), done: `Volume ${name} was reverted to ${snapshot.name}.`,
    loss: {name, text: `Everything written to ${name} since ${moment(snapshot.createdSeconds)} will be lost, unless a later snapshot has it.`}}),
});

/** @param {Volume} volume @param {string[]} templates @returns {Action} */
const moveVolume = ({name}, templates) => ({
  title: `Move ${name}`,
  text: () => "It gets the template's copies, disks and limits. Its data is copied in the background, and it stays usable.",
  fields: {template: {label: "Template", choices: templates}},
  plan: ({template}) => ({words: ["volume", name, "update", "template", template],
    call: call("VolumeUpdate", {name, templateName: template}), done: `The move of ${name} to ${template} has been started.`}),
});

/** @param {Volume} volume @returns {Action} */
const limitVolume = ({name, limits}) => ({
  title: `Limit ${name}`,
  text: () => `An empty field means no limit.${limits.perGib ? " These limits are for each GiB of its size." : ""}`,
  fields: {
    iops: {label: "IOPS", value: String(limits.iops || ""), isOptional: true, pattern: " *[1-9]\\d* *"},
    bw: {label: "Throughput per second", value: limits.bandwidthBytes ? exactSize(limits.bandwidthBytes) : "", isOptional: true,
      ...SIZE, hint: "With a unit, such as 200M"}},
  plan: ({iops, bw}) => ({words: ["volume", name, "update", "iops", iops || "-", "bw", bw ? sizeWord(bw) : "-"],
    call: call("VolumeUpdate", {name, limits: {iops: Number(iops), bandwidthBytes: bw ? bytesOf(bw) : 0}}),
    done: `The limits of ${name} were set.`}),
});

/** @param {Volume} volume */
function lossOfDeletion({name, snapshot, sizeBytes}) {
  if (snapshot) return `The snapshot ${name} will be lost for good. Volumes that were cloned from it keep their data.`;
  const seconds = ask("TrashList", {}, 30000)?.retentionSeconds;
  return `All data of ${name} (${size(sizeBytes)}) will be lost ${seconds ? `after ${duration(seconds)} in the trash, or sooner if space runs out`
    : `for good${seconds === 0 ? ", because the cluster has no trash" : ", unless the cluster has a trash"}`}. Its snapshots and backups stay.`;
}

/** @param {VolumeInfoAnswer} info @param {string} [next] @returns {Action} */
const deleteVolume = ({volume, volume: {name, snapshot}, version}, next) => ({
  title: `Delete ${name}`,
  plan: () => ({words: [snapshot ? "snapshot" : "volume", name, "delete", name],
    call: call("VolumeDelete", {name, snapshot, runIfVersionIs: version}), next,
    done: `${snapshot ? "Snapshot" : "Volume"} ${name} was deleted.`, loss: {name, text: lossOfDeletion(volume)}}),
});

/** @param {Volume} volume in the trash @returns {Action} */
const undeleteVolume = ({name: former, globalId}) => ({
  title: `Undelete ${former}`,
  fields: {name: newName(former)},
  plan: ({name}) => ({words: ["volume", `~${globalId}`, "undelete", ...(name === former ? [] : ["rename", name || "NAME"])],
    call: call("VolumeUndelete", {name: `~${globalId}`, rename: name === former ? "" : name}),
    done: `Volume ${name} is back.`, next: addressOf("volume", name)}),
});

/** @param {Volume} volume in the trash @returns {Action} */
const purgeVolume = ({name, globalId, sizeBytes}) => ({
  title: `Purge ${name}`,
  plan: () => ({words: ["trash", "purge", `~${globalId}`], call: call("TrashPurge", {name: `~${globalId}`}),
    done: `Volume ${name} was purged.`, loss: {name: name || `~${globalId}`, text: `All data of ${name} (${size(sizeBytes)}) will be lost for good.`}}),
});

/** @param {Volume} volume @param {string[]} locations @returns {Action} */
const backUpVolume = ({name}, locations) => ({
  title: `Start a backup of ${name}`,
  fields: {location: {label: "Location", choices: locations}},
  plan: ({location}) => ({words: ["volume", name, "backup", location],
    call: call("BackupJobCreate", {kind: "BACKUP", location, volumes: [name]}), done: `The backup of ${name} has been started.`}),
});

/** @param {BackupInfo} backup @returns {Action} */
const restoreBackup = ({id, location, volume, createdSeconds}) => ({
  title: `Restore ${volume} as of ${moment(createdSeconds)}`,
  text: () => "This makes a new volume, which appears when it is complete.",
  fields: {name: newName(`${volume}-restored`)},
  plan: ({name}) => ({words: ["backup", "restore", location, id, name || "NAME"], next: "#/backups",
    call: call("BackupJobCreate", {kind: "RESTORE", location, backup: id, target: {name}}), done: `The restore to ${name} has been started.`}),
});

/** @param {number} disk @param {boolean} drains @returns {Action} */
const drainDisk = (disk, drains) => ({
  title: drains ? `Drain disk ${disk}` : `Stop draining disk ${disk}`,
  text: () => (drains ? "Its data moves to other disks, if they have room. Volumes keep all their copies meanwhile." : "Data moves back to it."),
  plan: () => ({words: ["disk", disk, drains ? "softEject" : "softEjectCancel"],
    call: call("DiskUpdate", {disk, softEject: drains ? "SOFT_EJECT_ON" : "SOFT_EJECT_OFF"}),
    done: `Disk ${disk} is ${drains ? "being" : "no longer"} drained.`}),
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
