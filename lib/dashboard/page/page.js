// Draws the page that the address names, with the navigation and the cluster's state above it.

/** @type {Record<string, {draw: (name: string) => Content[], title?: string, isForProjects?: boolean}>} */
const PAGES = {
  "": {draw: overviewPage, title: "Overview", isForProjects: true},
  volumes: {draw: () => [volumesSection()], title: "Volumes", isForProjects: true},
  snapshots: {draw: () => [snapshotsSection()], title: "Snapshots", isForProjects: true},
  hosts: {draw: () => [clusterState()].map((state) => state && hostsSection(state)), title: "Hosts"},
  backups: {draw: backupsPage, title: "Backups"},
  trash: {draw: trashPage, title: "Trash", isForProjects: true},
  audit: {draw: auditPage, title: "Audit log"},
  volume: {draw: volumePage, isForProjects: true},
  host: {draw: hostPage},
  disk: {draw: diskPage},
};
let drawTimer = 0;

function route() {
  const [, page = "", name = ""] = location.hash.split("/");
  try {
    return {page, name: decodeURIComponent(name)};
  } catch {
    return {page, name};
  }
}

/** @param {string} shown */
function navigationBar(shown) {
  const {who, role = "", project} = access() ?? {};
  const signOut = () => {
    sessionStorage.removeItem("token");
    location.reload();
  };
  return [
    ...Object.entries(PAGES).filter(([, page]) => page.title && (page.isForProjects || !isTenant())).map(
      ([name, {title}]) => make("a", {href: `#/${name}`, "data-key": name || "overview", "aria-current": name === shown && "page"}, title)),
    make("span", {id: "who", class: "faint"}, who?.startsWith("token ") && `${who}, ${wordOf(role).split(" ").pop()}${project && `, project ${project}`}`),
    button("Use a token", openSignIn, {id: "sign-in"}), sessionStorage.getItem("token") && button("Forget the token", signOut)];
}

/** @returns {[string, string, string]} the class, the verdict and the summary */
function verdict() {
  const state = clusterState(), status = access() && isTenant() ? ask("Status") : state?.status;
  const [failure] = failures;
  if (failure instanceof Refusal && failure.status === 401) return ["critical", "Not signed in", failure.message];
  if (failure) return ["critical", "Metadata does not answer", `The data below is stale. ${failure.message}`];
  if (!status) return ["", "Connecting to metadata", ""];
  const worst = state?.findings.find((finding) => finding.severity !== "note")?.severity ?? (status.healthy ? "good" : "degraded");
  const survives = state?.status.survives?.text;
  return [worst, `${access()?.project || status.clusterName} is ${status.healthy ? "" : "not "}healthy`,
    status.summary + (survives ? `; survives the loss of: ${survives}` : "")];
}

function draw() {
  clearTimeout(drawTimer);
  drawTimer = setTimeout(draw, 1000);
  failures.clear();
  const [severity, headline, summary] = verdict(), isStale = failures.size > 0;
  const {page, name} = route(), found = Object.keys(PAGES).includes(page) ? PAGES[page] : undefined;
  update($("nav"), navigationBar(page));
  update($("#banner"), make("h1", {id: "verdict"}, headline), make("p", {id: "summary"}, summary));
  $("#banner").className = severity;
  document.body.className = isStale ? "stale" : "";
  if (may("OPERATE")) ask("ClusterLevel", {}, 60000);
  const content = found && (found.isForProjects || !isTenant()) ? found.draw(name) : [note("There is no such page for this token.")];
  update($("main"), access() && make("div", {"data-key": location.hash}, ...content));
  if (dialog.open) drawDialog();
  const problems = new Set(isStale ? [] : [...failures].map((failure) => failure.message));
  update($("#notices"), notice && make("p", {id: "notice"}, notice), [...problems].map((text) => make("p", "problem", text)));
  document.title = [name, headline, "libstorpool"].filter(Boolean).join(" - ");
  forgetUnused();
}

// Answers that arrive together are drawn together.
function drawSoon() {
  clearTimeout(drawTimer);
  drawTimer = setTimeout(draw, 30);
}

window.onhashchange = () => {
  notice = "";
  dialog.close();
  draw();
  $("main").focus({preventScroll: true});
  scrollTo(0, 0);
};
draw();
