// Hosts and disks: their cards, and a page for each.

/** @param {DiskInfo} info */
function statusOfDisk({disk, chainsSyncing}) {
  if (disk.state !== "UP") return "out";
  return chainsSyncing ? "syncing" : "up";
}

/** @param {State["nodes"][0]} node @param {State["disks"]} disks */
function nodeRows(node, disks) {
  const id = `node ${node.id}`;
  return [
    make("p", "controls faint", make("strong", "", node.name === id ? id : `${node.name} (${id})`),
      make("span", "", node.address), !node.up && make("b", "down", "down")),
    table(["disk", "status", "used", "IOPS", "p99", "size", "class"], disks.filter((disk) => disk.node === node.id).map((disk) => [
      link("disk", disk.id), stateCell(disk.status), percentCell(disk.usedPercent, disk.usable && 100),
      count(disk.perSecond.reads + disk.perSecond.writes), micros(Math.max(disk.perSecond.readP99Us, disk.perSecond.writeP99Us)),
      size(disk.usable), disk.class]))];
}

/** @param {ShownHost | undefined} host @param {string} rack @param {State["nodes"]} nodes @param {State["disks"]} disks */
function hostCard(host, rack, nodes, disks) {
  const notes = host ? [host.metadata && `metadata ${host.metadata}`, host.clients.length && `client ${host.clients.join(", ")}`,
    host.restricted && "restricted", host.project && `project ${host.project}`,
    host.removal?.remainingChains && `${size(host.removal.remainingBytes)} left to move`] : [];
  return make("article", {class: host?.status ?? false, "data-key": `${host?.name} ${rack}`},
    make("header", "controls", make("h4", "", host ? link("host", host.name) : "Host unknown"),
      make("span", "faint", notes.filter(Boolean).join("; ")), make("b", "", host?.status)),
    nodes.flatMap((node) => nodeRows(node, disks)));
}

/**
 * A host whose nodes are in several fault sets has a card in each. Nodes of an older release report no host.
 * @param {State} state
 */
function hostsSection({hosts, nodes, disks, capacity: {sites}}) {
  const cards = [...hosts.filter((host) => host.status !== "removed"), undefined].flatMap((host) => {
    const name = host?.name ?? "", own = nodes.filter((node) => node.host === name);
    const racks = own.length || !host ? own.map((node) => node.faultSet) : [host.racks[0] ?? ""];
    return [...new Set(racks)].map((rack) => ({site: host?.site ?? "", rack, hasNodes: own.length > 0, name,
      card: hostCard(host, rack, own.filter((node) => node.faultSet === rack), disks)}));
  }).sort((a, b) => compareText(a.site, b.site) || compareText(a.rack, b.rack) || Number(b.hasNodes) - Number(a.hasNodes)
    || compareText(a.name, b.name));
  return section("hosts", "Hosts and disks", make("div", {id: "disks"}, cards.flatMap(({site, rack, card}, i) => {
    const begun = site !== cards[i - 1]?.site && sites.find((one) => one.name === site);
    return [begun && make("h3", "", `Site ${site}: ${begun.status}, ${size(begun.stored)} of ${size(begun.usable)} used`),
      rack && (begun || rack !== cards[i - 1]?.rack) && make("h3", "", `Rack ${rack}`), card];
  })));
}

/** @param {number} node @param {boolean} isOnly of its host */
function maintenanceOf(node, isOnly) {
  const all = ask("MaintenanceList")?.nodes, own = all?.find((one) => one.maintenance.node === node);
  const which = isOnly ? "" : ` of node ${node}`;
  return {
    text: own && `node ${node}: ${own.remainingSeconds ? `${duration(own.remainingSeconds)} left` : "overrun"}${
      own.maintenance.description && `, ${own.maintenance.description}`} `,
    action: all && (own ? offer(`Complete maintenance${which}`, () => completeMaintenance(node), "ADMIN")
      : offer(`Start maintenance${which}`, () => startMaintenance(node), "ADMIN"))};
}

/** @param {number} client */
function clientSection(client) {
  const all = ask("AttachList", {client}, 5000)?.attachments ?? [];
  const [controls, shown] = listing(`client ${client}`, all, (one) => one.volumeName, "Name");
  return section(`client${client}`, `Volumes of client ${client}`, controls, table(["volume", "access", "device"],
    shown.map((one) => [link("volume", one.volumeName), wordOf(one.rights), deviceCell(one)]), "None."));
}

/** @param {string} name @returns {Content[]} */
function hostPage(name) {
  const state = clusterState(), host = state?.hosts.find((one) => one.name === name);
  if (!state || !host) return [state && note(`There is no host ${name}.`)];
  const maintenances = host.nodes.map((node) => maintenanceOf(node, host.nodes.length === 1));
  return [
    make("section", {id: "facts"}, make("div", "controls", make("h2", "", `Host ${name}`), maintenances.map((one) => one.action)),
      facts({Status: make("b", host.status, host.status), Maintenance: maintenances.map((one) => one.text),
        Removal: host.removal && [host.removal.step, ...host.removal.obstacles, host.removal.waitsFor].filter(Boolean).join("; "),
        Address: host.addresses.join(", "), Site: host.site, Rack: host.racks.join(", "), Metadata: host.metadata,
        Access: host.restricted && "restricted", Project: host.project,
        "Raw space": host.usable > 0 && `${size(host.stored)} of ${size(host.usable)} used`})),
    findingsSection((finding) => finding.host === name && !finding.detailOf),
    host.nodes.length > 0 && section("nodes", "Disks", make("article", "",
      state.nodes.filter((node) => host.nodes.includes(node.id)).flatMap((node) => nodeRows(node, state.disks)))),
    host.clients.map(clientSection)];
}

/** @param {DriveHealth} health */
function healthFacts({absent, isFailing, concerns, wearPercent, mediaErrors, temperatureCelsius, powerOnHours}) {
  if (absent) return note("No report. Files and most virtual drives have none.");
  return facts({Verdict: make("b", isFailing ? "critical" : "good", isFailing ? "failing" : "passed"), Concerns: concerns.join("; "),
    Wear: wearPercent !== null && `${wearPercent} %`, "Media errors": mediaErrors,
    Temperature: temperatureCelsius !== null && `${temperatureCelsius} °C`, "Powered on": powerOnHours !== null && duration(3600 * powerOnHours)});
}

/** @param {DiskInfo} info */
function journalFacts({device, journal}) {
  if (!device.journal) return note("None.");
  if (journal.absent) return facts({Path: device.journal});
  return [facts({Path: device.journal, Size: size(journal.sizeBytes), "Not yet on the disk": size(journal.queuedBytes),
    Index: size(journal.indexBytes), Unreadable: journal.unreadableBytes > 0 && size(journal.unreadableBytes)}),
  !journal.health.absent && healthFacts(journal.health)];
}

/** @param {DiskScrub} scrub */
function scrubFacts(scrub) {
  if (scrub.absent) return note("Not known while the disk is out.");
  return facts({
    Running: scrub.beganSeconds > 0 && `since ${moment(scrub.beganSeconds)}, ${size(scrub.leftBytes)} left at ${speed(scrub.bytesPerSecond)}`,
    Paused: scrub.pausedSeconds > 0 && `since ${moment(scrub.pausedSeconds)}`, "Last completed": moment(scrub.completedSeconds),
    "Damage found": `${scrub.found}, of which ${scrub.healed} repaired; ${scrub.foundEver} in all scrubs`,
    "Lost blocks": scrub.lost.length > 0 && make("b", "critical", `${scrub.lost.length}${scrub.moreLost ? " or more" : ""}`),
    "Differences between copies": scrub.differences.length || null});
}

/** @param {string} id @returns {Content[]} */
function diskPage(id) {
  const all = ask("DiskList", {}, 1000)?.disks, info = all?.find((one) => String(one.disk.id) === id);
  if (!info) return [all && note(`There is no disk ${id}.`)];
  const {disk, device, keys} = info, drains = disk.softEject !== "SOFT_EJECT_OFF", status = statusOfDisk(info), subject = `disk/${id}`;
  return [
    make("section", {id: "facts"}, make("div", "controls", make("h2", "", `Disk ${id}`),
      offer(drains ? "Stop draining" : "Drain", () => drainDisk(disk.id, !drains), "ADMIN")),
    facts({Status: [make("b", status, status), disk.stateReason && `: ${disk.stateReason}`],
      Draining: drains && `${disk.softEject === "SOFT_EJECT_PAUSED" ? "paused, " : ""}${info.chains ? `${info.chains} chains left` : "finished"}`,
      "Rebuild in": info.rebuildInSeconds !== null && duration(info.rebuildInSeconds), Host: link("host", info.host), Node: disk.node,
      Used: info.usableBytes > 0 && `${size(info.storedBytes)} of ${size(info.usableBytes)}`, Chains: info.chains,
      "Placement groups": info.placementGroups.join(", "), Class: disk.deviceClass, Path: device.path, Model: device.model,
      Serial: device.serial, Description: disk.description})),
    findingsSection((finding) => finding.subject === `disk ${id}`),
    loadSection("Load", subject, recentSamples(subject, disk.state === "UP" ? info.rates : undefined)),
    section("smart", "SMART", status === "out" ? note("Not known while the disk is out.") : healthFacts(info.health)), section("journal", "Journal", journalFacts(info)),
    section("encryption", "Encryption", device.encrypted ? facts({
      State: info.locked ? make("b", "critical", "locked: its node has no key") : "encrypted",
      "Recovery key": !keys.absent && (keys.hasRecoveryKey ? "set" : "none"), "At the next start": keys.fault}) : note("Not encrypted.")),
    section("scrub", "Scrubs", scrubFacts(info.scrub))];
}
