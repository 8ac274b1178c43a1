"use strict";

const refreshMs = 3000;
const stages = ["queue", "operation", "flush", "network", "apply"];
const marks = { leader: "L", follower: "", arriving: "+", leaving: "−", silent: "×" };
const tones = {
  running: "good", alarm: "bad", "no answer": "bad", "without leader": "bad", "under-replicated": "warn", moving: "warn", new: "warn",
};
const byId = id => document.getElementById(id);

// All content is made here. Strings become text nodes, so names and messages never become markup.
function el(tag, className, ...children) {
  const node = document.createElement(tag);
  if (className) node.className = className;
  node.append(...children.flat(Infinity).filter(child => child != null && child !== false));
  return node;
}

const quiet = text => el("p", "quiet", text);
const badge = (text, tone) => el("span", `badge ${tone ?? ""}`, text);
const titled = (node, title) => Object.assign(node, { title });
const heading = (title, note) => el("div", "heading", el("h2", "", title), note && quiet(note));
const count = value => value == null ? "–" : value.toLocaleString("en");
const plural = (value, noun) => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
const clock = time => new Date(time).toLocaleTimeString();
const millis = seconds => `${(seconds * 1000).toFixed(seconds < 0.01 ? 2 : seconds < 0.1 ? 1 : 0)} ms`;
const missing = silo => el("span", "quiet", silo.isSilent ? "no answer" : "unknown");
const version = (short, full) => short && titled(el("span", "", short), full);
const nameOf = (view, id) => view.silos.find(silo => silo.id === id)?.name ?? id;
const withNames = (view, text) => view.silos.reduce((result, silo) => result.replaceAll(silo.id, () => silo.name), text);

function bytes(value) {
  if (value == null) return "–";
  const power = Math.min(5, Math.floor(Math.log2(Math.max(value, 1)) / 10));
  return `${(value / 1024 ** power).toFixed(power ? 1 : 0)} ${["B", "KiB", "MiB", "GiB", "TiB", "PiB"][power]}`;
}

function duration(seconds) {
  const [unit, size] = [["day", 86400], ["hour", 3600], ["minute", 60]].find(([, size]) => seconds >= 2 * size) ?? ["second", 1];
  return plural(Math.max(0, Math.floor(seconds / size)), unit);
}

function age(seconds) {
  return `${duration(seconds)} ago`;
}

function sized(className, share) {
  const node = el("div", className);
  node.style.width = `${100 * share}%`;
  return node;
}

// The columns from firstNumber on are aligned right.
function table(titles, firstNumber, rows) {
  const row = (tag, cells) => el("tr", "", cells.map((cell, i) => el(tag, i >= firstNumber ? "number" : "", cell)));
  return el("div", "scroll", el("table", "", el("thead", "", row("th", titles)), el("tbody", "", rows.map(cells => row("td", cells)))));
}

function shardMap(view, set, shards) {
  const cell = (shard, silo) => {
    const role = shard.replicas[silo.id];
    const text = `${shard.name} (${shard.state}) on ${silo.name}: ${role ?? "no replica"}`;
    return el("td", "", titled(el("span", `cell ${role ?? "none"}`, marks[role]), text));
  };
  return el("div", "scroll", el("table", "map",
    el("tr", "", el("th", "", set), shards.map(shard => el("th", tones[shard.state], shard.name.slice(set.length + 1)))),
    view.silos.map(silo => el("tr", "", el("td", "", silo.name), shards.map(shard => cell(shard, silo))))));
}

function groupBy(items, keyOf) {
  const groups = new Map();
  for (const item of items) groups.set(keyOf(item), [...groups.get(keyOf(item)) ?? [], item]);
  return [...groups];
}

const sections = {
  alarms: view => view.alarms.length > 0 && view.alarms.map(alarm => el("article", `card alarm ${alarm.isFailure ? "bad" : "warn"}`,
    el("div", "heading", el("h3", "", alarm.title, alarm.silos.length > 0 && `: ${alarm.silos.map(id => nameOf(view, id)).join(", ")}`),
      quiet(alarm.manual)),
    titled(el("p", "quiet message", withNames(view, alarm.text)), alarm.text),
    el("p", "", el("b", "", "What to do: "), alarm.advice))),

  silos: view => view.silos.length > 0 && [
    heading("Silos with replicas", `Cluster version ${view.version}. Lag is in log entries.`),
    table(["Silo", "State", "Role", "Address", "Replicas", "Leads", "Lag", "Free disk"], 4, view.silos.map(silo => [
      [titled(el("b", "", silo.name), silo.id), silo.id === view.self && el("span", "quiet", " this silo")],
      badge(silo.state, tones[silo.state]), silo.isVoter ? "voter" : "learner", el("span", "quiet", silo.address ?? "–"),
      count(silo.replicas), count(silo.leads), count(silo.lag), bytes(silo.freeBytes)]))],

  builds: view => view.builds?.length > 0 && [
    heading("Builds"),
    table(["Silo", "Application", "Library", "Started"], 3, view.builds.map(silo => [
      [el("b", "", silo.name), !silo.peerId && el("span", "quiet", " no replica")],
      version(silo.application, silo.applicationVersion) ?? missing(silo), version(silo.library, silo.libraryVersion) ?? missing(silo),
      silo.started ? new Date(silo.started).toLocaleString() : missing(silo)]))],

  shards: view => view.shards.length > 0 && [
    heading("Shards", groupBy(view.shards, shard => shard.state).map(([state, shards]) => `${shards.length} ${state}`).join(", ")),
    groupBy(view.shards, shard => shard.name.slice(0, shard.name.lastIndexOf("."))).map(([set, shards]) => shardMap(view, set, shards)),
    el("div", "legend", Object.entries(marks).map(([role, mark]) => el("span", "", el("span", `cell ${role}`, mark), role)))],

  moves: view => view.moves.length > 0 && [
    heading("Data that moves"),
    table(["Provider", "From", "To", "Phase"], 4, view.moves.map(move => [move.name, move.from, move.to, badge(move.phase, "warn")]))],

  streams: view => view.streams?.length > 0 && [
    heading("Streams", "An event counts as delivered after about two checkpoints."),
    table(["Provider", "Waits for", "Oldest undelivered event", "Skipped"], 2, view.streams.map(stream => [
      stream.name, stream.awaitedClasses.length > 0 ? stream.awaitedClasses.map(name => badge(name, "warn")) : "–",
      stream.oldestSeconds > 0 ? age(stream.oldestSeconds) : "none", count(stream.skipped)]))],

  indexes: view => view.indexes?.length > 0 && [
    heading("Indexes"),
    table(["Index", "Grain type", "State", "Phase", "Entries", "Counted"], 4, view.indexes.map(index => [
      index.name, index.grainType, index.state, badge(index.phase, index.phase === "ready" ? "good" : "warn"), count(index.entries),
      index.countAgeSeconds == null ? "not yet" : age(index.countAgeSeconds)])),
    view.indexes.map(index => index.problem && quiet(`${index.name}: ${index.problem}`))],

  triggers: view => view.triggers?.length > 0 && [
    heading("Triggers"),
    table(["Trigger", "Grain type", "State", "Due since", "Due states"], 4, view.triggers.map(trigger => [
      trigger.name, trigger.grainType, trigger.state, trigger.dueSince ? new Date(trigger.dueSince).toLocaleString() : "–",
      trigger.due == null ? badge("unknown", "warn") : `${trigger.isCapped ? "at least " : ""}${count(trigger.due)}`])),
    view.triggers.map(trigger => trigger.problem && quiet(`${trigger.name}: ${trigger.problem}`))],

  feeds: view => view.feeds?.length > 0 && [
    heading("Feeds of changes"),
    table(["Feed", "Grain type", "State", "Phase", "Keeps deletions"], 4, view.feeds.map(feed => [
      feed.name, feed.grainType, feed.state, badge(feed.phase, feed.phase === "ready" ? "good" : "warn"),
      feed.keepSeconds > 0 ? duration(feed.keepSeconds) : "–"])),
    view.feeds.map(feed => feed.problem && quiet(`${feed.name}: ${feed.problem}`))],

  expiries: view => view.expiries?.length > 0 && [
    heading("States that expire"),
    table(["Grain type", "State", "After the last write", "Deleted"], 2, view.expiries.map(rule => [
      rule.grainType, rule.state, duration(rule.periodSeconds), count(rule.deleted)])),
    view.expiries.map(rule => rule.kept > 0 && quiet(`${rule.grainType}, ${rule.state}: ${count(rule.kept)} kept for a trigger.`)),
    view.expiries.map(rule => rule.problem && quiet(`${rule.grainType}, ${rule.state}: ${rule.problem}`))],

  writes: view => view.self && [
    heading("Time of a write", "On the leader, over about 100 log entries"),
    view.writes.length === 0 && quiet("No leader has written in the last 5 minutes."),
    view.writes.map(write => {
      const total = write.seconds.reduce((sum, seconds) => sum + seconds, 0);
      return el("div", "write",
        el("div", "heading", el("span", "", write.name), el("b", "", millis(total))),
        el("div", "bar", stages.map((stage, i) => sized(stage, write.seconds[i] / total))),
        el("div", "legend stages", stages.map((stage, i) => el("div", "", el("span", `key ${stage}`, stage), el("p", "", millis(write.seconds[i]))))));
    })],

  groups: view => view.groups.length > 0 && [
    heading("Groups"),
    table(["Group", "Leader", "Term", "Committed", "Lag"], 2, view.groups.map(group => [
      group.name, group.leader ? nameOf(view, group.leader) : badge("none", "bad"), count(group.term), count(group.committed), count(group.lag)]))],

  usage: ({ usage }) => usage && [
    heading("Disk use by grain type", usage.time && `${bytes(usage.bytes)} at ${clock(usage.time)}`),
    usage.problem && quiet(`The last measurement has failed: ${usage.problem}`),
    !usage.time ? quiet("Not measured yet. This reads every key, and needs a leader.") : table(["Grain type", "Entries", "Size"], 1,
      usage.rows.map(row => [
        [row.grainType, " ", el("span", "quiet", row.provider), sized("share", row.bytes / usage.bytes)], count(row.entries), bytes(row.bytes)]))],

  backup: ({ self, backup }) => self && [
    heading("Last backup", backup?.isRunning ? "A backup is running" : backup?.next && `Next: ${new Date(backup.next).toLocaleString()}`),
    !backup ? quiet("No backups are scheduled. See docs/operate/backups.md.")
      : !backup.name ? quiet("No scheduled backup has succeeded yet.")
      : [el("p", "", el("b", "", age(backup.ageSeconds)), `, ${bytes(backup.bytes)}, ${backup.kept} kept`), quiet(`${backup.name} in ${backup.location}`),
        backup.pointAgeSeconds == null && backup.takesPoints ? el("p", "", "The chain of recovery points has ended, and needs a full backup.")
          : backup.pointAgeSeconds == null ? quiet("No recovery points are set, so a recovery would lose all since then.")
          : el("p", "", "Last recovery point: ", el("b", "", age(backup.pointAgeSeconds)), ". A recovery would lose all since then.")]],
};

function judge(text, tone) {
  const verdict = byId("verdict");
  if (verdict.textContent !== text) verdict.textContent = text;
  verdict.className = `badge ${tone}`;
  document.title = `${text} · ${byId("cluster").textContent}`;
}

// An unchanged section stays, and with it the reader's selection. A changed one keeps its scroll positions.
function show(section, content) {
  const next = el("div", "", content || null);
  section.hidden = !content;
  if (next.innerHTML === section.innerHTML) return;
  const scrolled = [...section.querySelectorAll(".scroll")].map(node => node.scrollLeft);
  section.replaceChildren(...next.childNodes);
  section.querySelectorAll(".scroll").forEach((node, i) => node.scrollLeft = scrolled[i] ?? 0);
}

function render(view) {
  byId("cluster").textContent = view.cluster;
  byId("updated").textContent = `Updated ${clock(view.time)}`;
  for (const [id, build] of Object.entries(sections)) show(byId(id), build(view));
  if (view.alarms.length === 0) judge("Healthy", "good");
  else judge(plural(view.alarms.length, "alarm"), view.alarms.some(alarm => alarm.isFailure) ? "bad" : "warn");
}

async function refresh() {
  if (!document.hidden) {
    const main = document.querySelector("main");
    try {
      const response = await fetch("?data", { redirect: "manual", signal: AbortSignal.timeout(15000) });
      if (response.ok) render(await response.json());
      else judge(response.status >= 500 ? `The silo answers with error ${response.status}` : "Access has ended: reload the page", "bad");
      main.classList.toggle("stale", !response.ok);
    } catch {
      judge("No connection to the silo", "bad");
      main.classList.add("stale");
    }
  }
  setTimeout(refresh, refreshMs);
}

refresh();
