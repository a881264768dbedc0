// Adds live updates, keyboard shortcuts, copy buttons and "Select all". Never turns text into markup.
"use strict";

const LIVE_EVERY = 2000;
const LIVE_WITHIN = 10000;
const all = (selector) => [...document.querySelectorAll(selector)];

// Poll instead of streaming: browsers allow six connections per host, so a seventh tab would hang.
async function renew() {
  const range = new URLSearchParams(location.search).get("range");
  const url = document.body.dataset.liveFrom + (range ? `?${new URLSearchParams({ range })}` : "");
  const answer = await fetch(url, { signal: AbortSignal.timeout(LIVE_WITHIN) });
  const texts = await answer.json();
  const places = all("[data-live]");
  const shown = new Set(places.map((place) => place.dataset.live));
  const hasNews = document.body.dataset.page === "" && Object.keys(texts).some((name) => !shown.has(name));
  if (hasNews && !document.activeElement.matches("input")) return location.reload();

  // A reload would interrupt typing. Hide no notice until its replacement has arrived.
  const page = hasNews && await loadPage();
  for (const place of places) {
    const text = texts[place.dataset.live];
    if (text !== undefined && place.textContent !== text) place.textContent = text;
  }
  for (const notice of all(".notice:has([data-live])")) {
    notice.hidden = ![...notice.querySelectorAll("[data-live]")].some((place) => place.dataset.live in texts);
  }
  for (const region of page ? all("[data-notices]") : []) region.replaceWith(page.getElementById(region.id));
}

// Returns the current page as the server renders it now. Unlike `fetch`, this lets the browser parse it.
function loadPage() {
  return new Promise((resolve, reject) => {
    const request = new XMLHttpRequest();
    request.open("GET", location.href);
    request.responseType = "document";
    request.timeout = LIVE_WITHIN;
    request.onloadend = () => request.status === 200 ? resolve(request.response) : reject();
    request.send();
  });
}

async function live() {
  if (!document.hidden) {
    document.getElementById("silent").hidden = await renew().then(() => true, () => false);
  }
  setTimeout(live, LIVE_EVERY);
}
setTimeout(live, LIVE_EVERY);

// The clipboard API exists only on HTTPS and loopback addresses.
for (const button of navigator.clipboard ? all("[data-copy]") : []) {
  button.hidden = false;
  button.onclick = () => navigator.clipboard.writeText(button.previousElementSibling.textContent);
}

// After a form has rendered this page, Back and Reload would send that form again. This makes them use GET.
history.replaceState(null, "", location.href);

// Keep each "Select all" and the checkboxes of its group or page in step.
const boxesOf = (whole) => [...whole.closest("section, form").querySelectorAll("[name=id]")];
document.addEventListener("change", ({ target }) => {
  if (target.name === "all") boxesOf(target).forEach((box) => { box.checked = target.checked; });
  for (const whole of all("[name=all]")) whole.checked = boxesOf(whole).every((box) => box.checked);
});

// Reload a page that shows a passing state, but not while that would wipe a note.
for (const { dataset } of all("[data-reload]")) {
  const timer = setInterval(() => {
    if (all("[name=note]").some((note) => note.value || note === document.activeElement)) return;
    clearInterval(timer);
    location.replace(dataset.reload);
  }, LIVE_EVERY);
}

// Single-key shortcuts can be turned off (WCAG 2.1.4). No shortcut changes data.
const help = document.getElementById("keys");
const wanted = help.querySelector("input");
help.hidden = false;
wanted.checked = localStorage.getItem("consign-keys") !== "off";
wanted.onchange = () => localStorage.setItem("consign-keys", wanted.checked ? "on" : "off");

function step(by) {
  const links = all("main summary, main tbody tr").map((row) => row.matches("tr") ? row.querySelector("a") : row);
  const visible = links.filter((link) => link?.checkVisibility());
  visible[Math.max(0, visible.indexOf(document.activeElement) + by)]?.focus();
}

const keys = {
  "/": () => document.querySelector("[type=search]").focus(),
  "?": () => { help.open = !help.open; help.scrollIntoView(); },
  j: () => step(1),
  k: () => step(-1),
  x: () => document.activeElement.closest("tr")?.querySelector("input")?.click(),
};

let before;
document.addEventListener("keydown", (event) => {
  const isTyped = event.target.matches("input:not([type=checkbox])");
  if (!wanted.checked || isTyped || event.ctrlKey || event.metaKey || event.altKey) return;
  if (before === "g") {
    all("nav a").find((link) => link.dataset.key === event.key)?.click();
  } else if (Object.hasOwn(keys, event.key)) {
    event.preventDefault();
    keys[event.key]();
  }
  before = event.key;
});
