// Asks metadata for its state once a second, and shows it.

const EVERY_MS = 1000;
const PATIENCE_MS = 5000;

function explanationOf(finding, details) {
  const line = (word, text) => make("p", "", make("b", "", `${word}: `), text);
  const placeOf = ({machine, host}) => (machine ? `at ${machine}${host && !machine.startsWith("host ") ? ` on ${host}` : ""}, ` : "");
  const remedies = finding.remedies.flatMap((remedy, i) => [
    line(i ? "Or" : "Remedy", placeOf(remedy) + remedy.text),
    ...(remedy.commands.length ? [make("pre", "", remedy.commands.join("\n"))] : []),
  ]);
  return [
    make("summary", "", make("b", "", `${finding.severity}: `), make("span", "", finding.text)),
    line("Since", moment(finding.since)), line("Cause", finding.cause),
    line("Ends when", finding.endsWhen), ...details.map((detail) => line("Detail", detail.text)), ...remedies,
  ];
}

function showFindings(findings) {
  const section = $("#findings");
  const left = [...section.children];
  const shown = findings.filter((finding) => !finding.detailOf).map((finding) => {
    const key = `${finding.kind} ${finding.subject}`;
    const at = left.findIndex((element) => element.dataset.key === key);
    const element = at < 0 ? make("details", "") : left.splice(at, 1)[0];
    element.dataset.key = key;
    element.className = finding.severity;
    const details = findings.filter((one) => finding.kind === "host-down" && one.detailOf === finding.subject);
    update(element, explanationOf(finding, details));
    return element;
  });
  left.forEach((element) => element.remove());
  shown.forEach((element, i) => {
    if (section.children[i] !== element) section.insertBefore(element, section.children[i] ?? null);
  });
}

function showBanner(state, verdict, summary) {
  $("#banner").className = state;
  setText("#verdict", verdict);
  setText("#summary", summary);
  document.title = `${verdict} - libstorpool`;
}

function showWork({work}) {
  $("#work").hidden = !work.length;
  showTable("#work", ["work", "done", "time left", "left", "rate", "disks"], work.map((one) => [
    one.kind, percentCell(one.doneBytes, one.doneBytes + one.remainingBytes), duration(one.remainingSeconds),
    size(one.remainingBytes), speed(one.bytesPerSecond), one.disks]));
}

function showCapacity(templates, capacity) {
  showTable("#templates", ["template", "full", "available", "capacity", "copies", "provisioned", "volumes", "snapshots"],
    templates.map((one) => [one.name, percentCell(one.capacity - one.available, one.capacity), size(one.available),
      size(one.capacity), one.replication, size(one.provisioned), one.volumes, one.snapshots]));
  const growth = capacity.growthPerDay > 0
    ? `; grows by ${size(capacity.growthPerDay)} per day, the first disk is full in ${duration(capacity.fullInSeconds)}` : "";
  setText("#capacity", `Templates on the same disks share their available space. Raw: ${
    size(capacity.stored)} of ${size(capacity.usable)} used${growth}.`);
}

function showProjects(projects) {
  $("#projects").hidden = !projects.length;
  const cells = ({used, quota}, key, format) => [
    quota[key] ? `${format(used[key])} of ${format(quota[key])}` : format(used[key]), percentCell(used[key], quota[key])];
  showTable("#projects", ["project", "volumes", "of quota", "snapshots", "of quota", "objects", "of quota", "hosts"],
    projects.map((one) => [one.name, ...cells(one, "volumeBytes", size), ...cells(one, "snapshotBytes", size),
      ...cells(one, "objects", String), one.hosts.length]));
}

function nodeRows(node, disks) {
  const id = `node ${node.id}`;
  return [
    make("p", "controls faint", make("strong", "", node.name === id ? id : `${node.name} (${id})`),
      make("span", "", node.address), ...(node.up ? [] : [make("b", "down", "down")])),
    make("table", "", ...tableRows(["disk", "status", "used", "IOPS", "p99", "size", "class"],
      disks.filter((disk) => disk.node === node.id).map((disk) => [
        disk.id, stateCell(disk.status), percentCell(disk.usedPercent, disk.usable && 100), count(iopsOf(disk.perSecond)),
        micros(latencyOf(disk.perSecond)), size(disk.usable), disk.class]))),
  ];
}

function hostCard({name, status, metadata, clients, removal, restricted, project}, nodes, disks) {
  const facts = [metadata && `metadata ${metadata}`, clients.length && `client ${clients.join(", ")}`,
    restricted && "restricted", project && `project ${project}`,
    removal?.remainingChains && `${size(removal.remainingBytes)} left to move`];
  return make("article", status,
    make("header", "controls", make("h4", "", name), make("span", "faint", facts.filter(Boolean).join("; ")),
      make("b", "", status)),
    ...nodes.flatMap((node) => nodeRows(node, disks)));
}

// A host whose nodes are in several fault sets has a card in each. Nodes of an older release report no host.
function showHosts(hosts, nodes, disks, sites) {
  const cards = [...hosts.filter((host) => host.status !== "removed"), {name: "", clients: []}].flatMap((host) => {
    const own = nodes.filter((node) => node.host === host.name);
    const racks = own.length || !host.name ? own.map((node) => node.faultSet) : [host.racks[0] ?? ""];
    return [...new Set(racks)].map((rack) => ({
      site: host.site ?? "", rack, hasNodes: own.length > 0, name: host.name,
      card: hostCard({status: "", ...host, name: host.name || "Host unknown"},
        own.filter((node) => node.faultSet === rack), disks),
    }));
  }).sort((a, b) => compareText(a.site, b.site) || compareText(a.rack, b.rack) || b.hasNodes - a.hasNodes
    || compareText(a.name, b.name));
  update($("#disks"), cards.flatMap(({site, rack, card}, i) => {
    const begun = site !== cards[i - 1]?.site && sites.find((one) => one.name === site);
    return [
      ...(begun ? [make("h3", "", `Site ${site}: ${begun.status}, ${size(begun.stored)} of ${size(begun.usable)} used`)] : []),
      ...(rack && (begun || rack !== cards[i - 1]?.rack) ? [make("h3", "", `Rack ${rack}`)] : []), card];
  }));
}

function showMetadata({daemons, members, voting, outlook}) {
  showTable("#metadata", ["host", "status", "role", "address", "commands behind"], daemons.map((daemon) => (daemon.up
    ? [daemon.host, stateCell("up"), daemon.leader ? "leader" : "follower", daemon.address, daemon.commandsBehind]
    : [daemon.host, stateCell("down"), "-", daemon.address, "-"])));
  setText("#quorum", `Quorum: ${members ? `${voting} of ${members} etcd members vote; ` : ""}${outlook}`);
}

function show({status, findings, capacity, governor, templates, hosts, nodes, disks, metadata, volumes,
  volumesVersion, samples, projects}) {
  const worst = findings.find((finding) => finding.severity !== "note")?.severity ?? "good";
  showBanner(worst, `${status.clusterName} is ${status.healthy ? "" : "not "}healthy`, status.summary);
  showFindings(findings);
  $("#alarms").hidden = !status.alarms.length;
  update($("#alarms ul"), status.alarms.slice(-10).map(
    (alarm) => make("li", "", `${moment(alarm.time)}, ${alarm.from}: ${alarm.text}`)));
  showPlot("#requests", "IOPS", samples, ["reads", "writes"], count);
  showPlot("#throughput", "Throughput", samples, ["readBytes", "writtenBytes"], speed, 1024);
  showPlot("#latency", "Latency, p99", samples, ["readP99Us", "writeP99Us"], micros);
  showWork(governor);
  showCapacity(templates, capacity);
  showProjects(projects);
  showHosts(hosts, nodes, disks, capacity.sites);
  showMetadata(metadata);
  showVolumes(volumes, volumesVersion);
}

async function poll() {
  try {
    show(await get("state", PATIENCE_MS));
    document.body.className = "";
  } catch (error) {
    showBanner("critical", "Metadata does not answer", `The data below is stale. ${error.message}`);
    document.body.className = "stale";
  }
  setTimeout(poll, EVERY_MS);
}

setUpVolumes();
poll();
pollBackups();
