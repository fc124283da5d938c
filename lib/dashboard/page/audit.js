// The audit log. Each metadata daemon has the part that it wrote while it led.

/** @typedef {{time: string, who: string, from: string, says: string, command: string, request: string, result: string, error?: string}} AuditEntry */

let auditPages = 1;

/**
 * A request has two lines, "asked" and its result. The first counts only if it stands alone.
 * @param {string} daemon @param {number} pages
 */
async function readAudit(daemon, pages) {
  /** @type {AuditEntry[]} */
  const entries = [];
  /** @type {Map<string, number>} */
  const ended = new Map();
  let page = "";
  do {
    /** @type {AuditListAnswer} */
    const answer = await send("api/Audit", {daemon, page});
    for (const line of answer.lines) {
      /** @type {AuditEntry} */
      let entry;
      try {
        entry = JSON.parse(line);
      } catch {
        continue;  // A power cut has truncated it.
      }
      const key = [entry.who, entry.from, entry.says, entry.command, entry.request].join("\n"), results = ended.get(key) ?? 0;
      ended.set(key, Math.max(0, results + (entry.result === "asked" ? -1 : 1)));
      if (entry.result !== "asked" || !results) entries.push(entry);
    }
    page = answer.nextPage;
  } while (page && --pages);
  return {entries, completeFrom: page ? entries[entries.length - 1]?.time ?? "" : ""};
}

/** @returns {Content[]} */
function auditPage() {
  if (!may("ADMIN")) return [note("The audit log needs a token with the role admin.")];
  const daemons = [...clusterState()?.metadata.daemons ?? []].sort((a, b) => Number(b.leader) - Number(a.leader));
  const logs = daemons.filter((one) => one.up).map(({address}) => latest(`audit ${address}`, 10000, () => readAudit(address, auditPages)));
  const from = logs.map((log) => log?.completeFrom ?? "").sort().pop() ?? "";
  const all = logs.flatMap((log) => log?.entries ?? []).filter((entry) => entry.time >= from).sort((a, b) => Date.parse(b.time) - Date.parse(a.time));
  const [controls, shown] = listing("audit", all, (entry) => Object.values(entry).join(" "), "Caller, command, request or result");
  const readMore = () => {
    auditPages *= 2;
    changedMs = performance.now();
    draw();
  };
  return [section("audit", "Audit log",
    daemons.filter((one) => !one.up).map((one) => make("p", "warning", make("b", "", "Incomplete: "), `the metadata daemon at ${one.address} is down.`)),
    controls, table(["time", "who", "request", "result"], shown.map((entry) => [
      moment(Date.parse(entry.time) / 1000), make("td", "text", entry.who, note([entry.from, entry.says.replace(/^grpc-.*?\) ?/, "")].filter(Boolean).join(", "))),
      make("td", "text", entry.request.length <= 100 ? [entry.command, note(entry.request)]
        : make("details", "", make("summary", "", entry.command), note(entry.request))),
      make("td", entry.result === "done" ? "good" : "warning", entry.result, entry.error && note(entry.error))]), logs.every(Boolean) ? "None." : "Loading…"),
    from && make("p", "controls faint", make("span", "", `Read and searched back to ${moment(Date.parse(from) / 1000)}.`), button("Read older entries", readMore)))];
}
