// Keeps a page live, remembers the theme, tells the time zone, ticks all rows, fills in a refused form again, and
// uploads files. All else works without a script.
"use strict";

const root = document.documentElement;
root.dataset.theme = localStorage.theme ?? (matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light");

// The monitor writes all times in this zone.
const zone = `${Intl.DateTimeFormat().resolvedOptions().timeZone}|${-new Date().getTimezoneOffset()}`;
document.cookie = `storage-zone=${encodeURIComponent(zone)}; path=/; max-age=31536000; samesite=lax`;

// A form that is about something else now is replaced, so that what was typed into it cannot hit the wrong thing.
const subject = (node) =>
  node.nodeName === "FORM" ? [...node.querySelectorAll("[type=hidden], button")].map((one) => one.value).join() : "";

const ticks = () => [...document.querySelectorAll("[form=several]")];

// Changes only what differs, so that focus, selection and typed text stay.
function update(old, fresh) {
  if (old.nodeName !== fresh.nodeName || subject(old) !== subject(fresh)) {
    old.replaceWith(fresh);
  } else if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.nodeValue !== fresh.nodeValue) old.nodeValue = fresh.nodeValue;
  } else if (old.nodeName !== "OUTPUT" && !old.isEqualNode(fresh)) {
    for (const name of old.getAttributeNames()) {
      if (name !== "open" && !fresh.hasAttribute(name)) old.removeAttribute(name);
    }
    for (const { name, value } of fresh.attributes) {
      if (old.getAttribute(name) !== value) old.setAttribute(name, value);
    }
    const had = [...old.childNodes], wanted = [...fresh.childNodes];
    wanted.forEach((child, i) => (had[i] ? update(had[i], child) : old.append(child)));
    had.slice(wanted.length).forEach((child) => child.remove());
  }
}

const nameOf = (form) =>
  [...form.querySelectorAll("[type=hidden]:not([name=back]), button")].map((one) => one.value).join();

// Passwords are not stored, not even in the tab.
const fieldsOf = (form) =>
  [...form.querySelectorAll("input:not([type=hidden], [type=password], [type=file]), select, textarea")];

function keepTyped(form) {
  const values = fieldsOf(form).map((field) => (field.type === "checkbox" ? field.checked : field.value));
  if (values.length > 0) sessionStorage.typed = JSON.stringify({ form: nameOf(form), values });
}

// What was typed lasts through a confirmation and until its change has ended.
function restoreTyped() {
  const job = document.querySelector("#job.good, #job.bad");
  if (!job || !sessionStorage.typed) return;
  const { form: name, values } = JSON.parse(sessionStorage.typed);
  sessionStorage.removeItem("typed");
  const form = [...document.forms].find((one) => nameOf(one) === name && fieldsOf(one).length === values.length);
  if (!form || job.classList.contains("good")) return;
  fieldsOf(form).forEach((field, i) => (field[field.type === "checkbox" ? "checked" : "value"] = values[i]));
  for (let box = form.closest("details"); box; box = box.parentElement.closest("details")) box.open = true;
}

let shownAt = new Date();

async function refresh() {
  try {
    const answer = await fetch(location.href, { signal: AbortSignal.timeout(8000) });
    const page = new DOMParser().parseFromString(await answer.text(), "text/html");
    // A tick belongs to its row's name, not to its place: rows move when the list changes.
    const ticked = new Set(ticks().filter((box) => box.checked).map((box) => box.value));
    for (const part of ["main", "#verdict", "#menu"]) {
      const old = document.querySelector(part), fresh = page.querySelector(part);
      if (old && fresh) update(old, fresh);
    }
    ticks().forEach((box) => (box.checked = ticked.has(box.value)));
    document.title = page.title;
    restoreTyped();
    shownAt = new Date();
  } catch {
    const stale = document.getElementById("stale");
    stale.textContent = `This monitor does not answer; try another. The page is of ${shownAt.toLocaleTimeString()}.`;
    stale.hidden = false;
  }
}

addEventListener("DOMContentLoaded", async () => {
  restoreTyped();
  document.getElementById("theme")?.addEventListener("click", () => {
    localStorage.theme = root.dataset.theme = root.dataset.theme === "dark" ? "light" : "dark";
  });
  for (let seconds; (seconds = Number(document.querySelector("main").dataset.every)); ) {
    await new Promise((done) => setTimeout(done, seconds * 1000));
    if (!document.hidden && document.getElementById("live")?.checked !== false) await refresh();
  }
});

addEventListener("change", ({ target }) => {
  if (target.id === "tick-all") ticks().forEach((box) => (box.checked = target.checked));
});

addEventListener("submit", (event) => {
  const form = event.target;
  if (form.getAttribute("action")?.endsWith("/change")) keepTyped(form);
  if (!form.dataset.upload) return;
  event.preventDefault();
  const file = form.elements.file.files[0], state = form.querySelector("output");
  const name = form.elements.name?.value.trim() ?? (form.dataset.prefix ?? "") + file.name;
  const listed = [...document.querySelectorAll("td a")].some((link) => link.textContent === name);
  if (listed && !form.elements.name && !confirm(`Replace ${name}?`)) return;
  const address = new URL(form.dataset.upload, location), request = new XMLHttpRequest();
  address.searchParams.set("name", name);
  if (form.elements.raw?.checked) address.searchParams.set("format", "raw");
  request.upload.onprogress = (sent) => (state.value = `${Math.floor((100 * sent.loaded) / sent.total)} %`);
  request.onloadend = () => {
    state.value = request.status === 200 ? "Uploaded" : `Failed: ${request.responseText || "the connection broke"}`;
    refresh();
  };
  request.open("PUT", address);
  request.send(file);
});
