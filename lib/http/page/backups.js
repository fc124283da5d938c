// The section on backups. Its data grows with the number of volumes, so it is fetched less often.

const BACKUPS_EVERY_MS = 5000;

function showBackups({bridgeRuns, locations, jobs, newest}) {
  $("#backups").hidden = !locations.length;
  showTable("#backups", ["volume", "newest good backup", "location", "backups", "damaged"], newest.map((one) => [
    one.volume, one.ageSeconds === null ? "none" : `${duration(one.ageSeconds)} ago`, one.location, one.backups,
    one.damaged]));
  const running = jobs.filter((job) => job.state === "running")
    .map((job) => ` Running: ${job.kind} ${job.subject}, ${job.percent} %.`);
  setText("#bridge", `${bridgeRuns ? "" : "No bridge is running. "}The oldest are listed first, at most 10.${
    running.slice(0, 4).join("")}`);
}

async function pollBackups() {
  try {
    showBackups(await get("backups", BACKUPS_EVERY_MS));
  } catch {
    // The banner says when metadata does not answer.
  }
  setTimeout(pollBackups, BACKUPS_EVERY_MS);
}
