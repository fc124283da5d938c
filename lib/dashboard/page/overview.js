// The first page: findings, load, capacity, hosts and metadata. A project sees only its own part.

// A button for a step of a remedy, if the page can take it.
/** @param {ShownStep} step */
function buttonOfStep({action, words}) {
  /** @type {Record<string, (id: number) => Action>} */
  const actions = {"maintenance complete node #": completeMaintenance,
    "disk # softEject": (id) => drainDisk(id, true), "disk # softEjectCancel": (id) => drainDisk(id, false)};
  const known = action === "storpoolctl" && actions[words.join(" ").replace(/\d+/, "#")];
  const own = known && known(Number(words.find((word) => /^\d+$/.test(word))));
  return own && offer(own.title, () => own, "ADMIN");
}

/** @param {ShownFinding} finding @param {ShownFinding[]} details */
function explanationOf(finding, details) {
  /** @param {string} word @param {string} text */
  const line = (word, text) => make("p", "", make("b", "", `${word}: `), text);
  const remedies = finding.remedies.flatMap(({machine, host, text, commands, steps}, i) => [
    line(i ? "Or" : "Remedy", (machine && `at ${machine}${host && !machine.startsWith("host ") ? ` on ${host}` : ""}, `) + text),
    commands.length > 0 && make("pre", "", commands.join("\n")), ...steps.map(buttonOfStep)]);
  return make("details", {class: finding.severity, "data-key": `${finding.kind} ${finding.subject}`},
    make("summary", "", make("b", "", `${finding.severity}: `), make("span", "", finding.text)),
    line("Since", moment(finding.since)), line("Cause", finding.cause), line("Ends when", finding.endsWhen),
    details.map((detail) => line("Detail", detail.text)), remedies);
}

/** @param {(finding: ShownFinding) => boolean} isShown */
function findingsSection(isShown) {
  const all = clusterState()?.findings ?? [];
  return make("section", {id: "findings", "aria-label": "Findings"}, all.filter(isShown).map((finding) => explanationOf(
    finding, all.filter((one) => finding.kind === "host-down" && one.detailOf === finding.subject))));
}

/** @param {State} state */
function capacitySection({templates, capacity: {stored, usable, growthPerDay, fullInSeconds}}) {
  const day = new Date(Date.now() + 1000 * (fullInSeconds ?? 0)).toLocaleDateString(undefined, {dateStyle: "long"});
  let growth = growthPerDay === null ? "The growth is not known yet." : "It does not grow.";
  if (growthPerDay && fullInSeconds !== null) {
    growth = `It grows by ${size(growthPerDay)} per day, so the first disk is full ${
      fullInSeconds > 3650 * 86400 ? "in more than ten years" : `on ${day}, in ${duration(fullInSeconds)}`}.`;
  }
  return section("templates", "Capacity",
    table(["template", "full", "available", "capacity", "copies", "provisioned", "volumes", "snapshots"], templates.map((one) => [
      one.name, percentCell(one.capacity - one.available, one.capacity), size(one.available), size(one.capacity),
      one.replication, size(one.provisioned), one.volumes, one.snapshots])),
    make("p", {id: "capacity", class: "faint"},
      `Templates on the same disks share their available space. Raw: ${size(stored)} of ${size(usable)} used. ${growth}`));
}

function projectsSection() {
  const projects = ask("ProjectList", {}, 5000)?.projects ?? [];
  /** @param {number} used @param {number} limit @param {Format} format */
  const share = (used, limit, format) => [limit ? `${format(used)} of ${format(limit)}` : format(used), percentCell(used, limit)];
  /** @param {ProjectInfo} info @param {"volumeBytes" | "snapshotBytes" | "objects"} key @param {Format} format */
  const cells = ({used, project: {quota}}, key, format) => share(used[key], quota[key], format);
  return projects.length > 0 && section("projects", "Projects",
    table(["project", "volumes", "of quota", "snapshots", "of quota", "objects", "of quota", "metadata", "of budget", "hosts"], projects.map((one) => [
      one.project.name, ...cells(one, "volumeBytes", size), ...cells(one, "snapshotBytes", size), ...cells(one, "objects", String),
      ...share(one.metadata.usedBytes, one.metadata.budgetBytes, size), one.hosts.length])));
}

/** @param {State["metadata"]} metadata */
const metadataSection = ({daemons, members, voting, outlook}) => section("metadata", "Metadata",
  table(["host", "status", "role", "address", "commands behind"], daemons.map((daemon) => [
    link("host", daemon.host), stateCell(daemon.up ? "up" : "down"), daemon.up ? (daemon.leader ? "leader" : "follower") : "-",
    daemon.address, daemon.up ? daemon.commandsBehind : "-"])),
  note(`Quorum: ${members ? `${voting} of ${members} etcd members vote; ` : ""}${outlook}`));

/** @returns {Content[]} */
function overviewPage() {
  if (isTenant()) return [projectsSection(), volumesSection()];
  const state = clusterState();
  if (!state) return [];
  const {status: {alarms}, governor: {work}} = state;
  return [
    findingsSection((finding) => !finding.detailOf),
    alarms.length > 0 && section("alarms", "Alarms", make("ul", "", alarms.slice(-10).map(
      (alarm) => make("li", "", `${moment(alarm.time)}, ${alarm.from}: ${alarm.text}` +
        (alarm.lastTime ? ` (${alarm.count} times, last at ${moment(alarm.lastTime)})` : ""))))),
    work.length > 0 && section("work", "Background work", table(["work", "done", "time left", "left", "rate", "disks"], work.map((one) => [
      one.kind, percentCell(one.doneBytes, one.doneBytes + one.remainingBytes), duration(one.remainingSeconds),
      size(one.remainingBytes), speed(one.bytesPerSecond), one.disks]))),
    loadSection("Client load", "cluster", state.samples), capacitySection(state), projectsSection(), hostsSection(state),
    metadataSection(state.metadata), oldestBackupsSection(), volumesSection()];
}
