"use strict";
// Keeps the page of a run in progress up to date. lab/report/serve/live_page.py describes the updates.
(() => {
  const RETRY_MS = 1000;
  const TIMEOUT_MS = 20000;
  const root = document.documentElement;
  const viewer = Math.random().toString(36).slice(2);
  let version = root.dataset.version;
  let appliedBatches = 0;

  // Replaces the whole document. A reload would not do, because the server ends with the run.
  const replaceDocument = (html) => {
    const top = scrollY;
    const unfolded = [...document.querySelectorAll(".fold[id][open]")].map(({ id }) => id);
    for (const { plot } of lab.charts.splice(0)) plot.destroy();
    document.open();
    document.write(html);
    document.close();
    for (const id of unfolded) document.getElementById(id)?.setAttribute("open", "");
    scrollTo(0, top);
  };

  const podPositions = () => new Map([...document.querySelectorAll(".pods i")].map((pod) => [pod.title, { pod, box: pod.getBoundingClientRect() }]));
  const replaced = new Set([...document.querySelectorAll(".pods .terminating")].map((pod) => pod.title));
  // A pod glides from its last position. A new pod comes from an evicted one, which it replaces.
  const animatePods = (before) => {
    const after = podPositions();
    const evicted = [...before.keys()].filter((name) => !replaced.has(name) && (!after.has(name) || after.get(name).pod.matches(".terminating")));
    for (const [name, { pod, box }] of after) {
      const source = before.has(name) ? name : evicted.shift();
      if (source === undefined) continue;
      if (source !== name) replaced.add(source);
      const [x, y] = [before.get(source).box.left - box.left, before.get(source).box.top - box.top];
      if (Math.abs(x) + Math.abs(y) > 1) pod.animate({ transform: [`translate(${x}px, ${y}px)`, "none"] }, { duration: 800, easing: "ease-in-out" });
    }
  };
  const replaceParts = (html) => {
    const before = podPositions();
    const template = document.createElement("template");
    template.innerHTML = html;
    for (const part of [...template.content.children]) {
      const old = document.getElementById(part.id);
      if (!old) continue;
      const focused = old.contains(document.activeElement) && document.activeElement.getAttribute("href");
      old.replaceWith(part);
      if (focused) part.querySelector(`[href="${focused}"]`)?.focus({ preventScroll: true });
    }
    if (!matchMedia("(prefers-reduced-motion: reduce)").matches) animatePods(before);
  };

  // Applies an update, and returns whether this script's document is still the one on display.
  const apply = (update) => {
    if (update.page) {
      const page = new DOMParser().parseFromString(update.page, "text/html");
      if (update.ended || page.documentElement.dataset.layout !== root.dataset.layout) {
        replaceDocument(update.page);
        return false;
      }
      lab.load(page);
      [version, appliedBatches] = [update.version, 0];
    }
    replaceParts(update.parts);
    update.samples.slice(appliedBatches).forEach(lab.append);
    appliedBatches = update.samples.length;
    lab.refresh(update.shades);
    return true;
  };

  const poll = async () => {
    for (let wait = false, current = true; current;) {
      const address = new URL(location.href);
      address.searchParams.set("have", version);
      address.searchParams.set("viewer", viewer);
      if (wait) address.searchParams.set("wait", "1");
      const update = await fetch(address, { signal: AbortSignal.timeout(TIMEOUT_MS) }).then((reply) => reply.json()).catch(() => null);
      wait = update !== null;
      document.getElementById("connection").hidden = wait;
      if (update) current = apply(update);
      else await new Promise((resolve) => { setTimeout(resolve, RETRY_MS); });
    }
  };
  poll();
})();
