// Backups: their locations, schedules and jobs, and those of one volume. Projects have none.

const backupStatus = () => (isTenant() ? undefined : ask("BackupStatus", {}, 3000));

function oldestBackupsSection() {
  /** @type {BackupSummary | undefined} */
  const summary = latest("backups", 5000, () => send("backups"));
  return summary && summary.locations.length > 0 && section("backups", "Backups",
    table(["volume", "newest good backup", "location", "backups", "damaged"], summary.newest.map((one) => [
      link("backups", one.volume), one.ageSeconds === null ? "none" : `${duration(one.ageSeconds)} ago`, one.location, one.backups, one.damaged])),
    note(summary.bridgeRuns ? "" : "No bridge is running. ", "The oldest are listed first, at most 10."));
}

/** @param {BackupJob[]} jobs */
const jobsTable = (jobs) => table(["job", "what", "state", "done", "started"], [...jobs].reverse().slice(0, PAGE_ROWS).map((job) => {
  const {kind, volumes, snapshot, backup, target} = job.request;
  const what = [wordOf(kind), ...job.items.length && kind === "BACKUP" ? job.items.map((item) => item.volume) : [...volumes, snapshot, backup],
    target.name && `to ${target.name}`];
  return [job.id, make("td", "text", what.filter(Boolean).slice(0, 8).join(" "), job.error && note(job.error)),
    make("td", {FAILED: "critical", DONE: "good", RUNNING: "note", QUEUED: "note"}[job.state], wordOf(job.state)),
    job.state === "RUNNING" ? percentCell(job.offsetBytes, job.sizeBytes) : "-", job.startedSeconds ? moment(job.startedSeconds) : "-"];
}), "None.");

/** @param {string} volume its name when it was backed up */
function backupsSection(volume) {
  const status = backupStatus();
  if (!status?.locations.length) return false;
  const all = ask("BackupList", {volume}, 3000)?.backups ?? [];
  const [controls, shown] = listing(`backups ${volume}`, [...all].sort((a, b) => b.createdSeconds - a.createdSeconds || b.order - a.order),
    (one) => `${one.id} ${one.location} ${one.schedule} ${moment(one.createdSeconds)}`, "Date, location or schedule");
  const jobs = status.jobs.filter((job) => job.state !== "DONE" && [...job.request.volumes, ...job.items.map((item) => item.volume)].includes(volume));
  return section("backups", `Backups of ${volume}`, jobs.length > 0 && jobsTable(jobs), controls,
    table(["taken", "location", "state", "size", "uploaded", "schedule", "id", actionsCell()], shown.map((one) => [
      moment(one.createdSeconds), one.location,
      make("td", one.damaged ? "critical" : one.unfinished ? "note" : "good", one.damaged ? "damaged" : one.unfinished ? "unfinished" : "good"),
      size(one.sizeBytes), size(one.uploadedBytes), one.schedule, one.id,
      actionsCell(!one.unfinished && !one.series.endsWith("/metadata") && offer("Restore", () => restoreBackup(one)))]), "None."));
}

/** Also those that no longer exist. */
function backedUpVolumes() {
  /** @type {Map<string, {backups: number, newest: number, locations: Set<string>}>} */
  const volumes = new Map();
  for (const one of ask("BackupList", {}, 20000)?.backups ?? []) {
    const {backups = 0, newest = 0, locations = new Set()} = volumes.get(one.volume) ?? {};
    const isGood = !one.damaged && !one.unfinished;
    volumes.set(one.volume, {backups: backups + 1, newest: Math.max(newest, isGood ? one.createdSeconds : 0), locations: locations.add(one.location)});
  }
  const [controls, shown] = listing("backed up", [...volumes].sort(([a], [b]) => compareText(a, b)), ([name]) => name, "Name");
  return section("saved", "Volumes with backups", controls, table(["volume", "newest good backup", "backups", "locations"], shown.map(
    ([name, one]) => [link("backups", name) || "metadata", one.newest ? moment(one.newest) : "none", one.backups, [...one.locations].join(", ")]), "None."));
}

/** @param {BackupSchedule} schedule */
const scheduleRow = ({name, intervalSeconds, location, retention, templates, tags, metadata, paused}) => [
  paused ? `${name} (paused)` : name, duration(intervalSeconds), location || "local snapshots",
  Object.entries(retention).filter(([, kept]) => typeof kept === "number" && kept > 0).map(([kind, kept]) => `${kept} ${kind}`).join(", "),
  [`vc-policy=${name}`, ...templates.map((one) => `template ${one}`), tagsText(tags), metadata && "metadata"].filter(Boolean).join(", ")];

/** @param {string} volume @returns {Content[]} */
function backupsPage(volume) {
  const status = backupStatus();
  if (!status) return [];
  if (volume) return [backupsSection(volume) || note("There is no backup location.")];
  return [
    section("locations", "Backup locations", table(["location", "state", "address", "encrypted", "damaged backups"], status.locations.map((one) => [
      one.name, make("td", one.error ? "critical" : one.paused || !status.bridgeRuns ? "warning" : "good",
        one.error || (one.paused ? "paused" : status.bridgeRuns ? "good" : "no bridge is running")),
      make("td", "text", one.url), one.encrypted ? "yes" : "no", one.damaged]), "None. 'storpoolctl help backup' shows how to add one.")),
    section("schedules", "Schedules", table(["schedule", "every", "to", "keeps", "for"], status.schedules.map(scheduleRow), "None.")),
    section("jobs", "Jobs", jobsTable(status.jobs)), backedUpVolumes()];
}
