"use strict";
// Keeps the page of a run in progress up to date. lab/report/serve/live_page.py describes the
// updates.
(() => {
  const RETRY_MS = 1000;
  const TIMEOUT_MS = 20000;
  const POD_ANIMATION = { duration: 800, easing: "ease-in-out" };
  const root = document.documentElement;
  const viewerId = Math.random().toString(36).slice(2);
  const findAll = (selector) => [...document.querySelectorAll(selector)];
  const replacedPodNames = new Set(findAll(".pods .terminating").map((pod) => pod.title));
  let version = root.dataset.version;
  let appliedBatches = 0;

  // Replaces the whole document. A reload would not do, because the server ends with the run.
  function replaceDocument(html) {
    const scrollTop = scrollY;
    const linkToList = document.getElementById("all-runs");  // Only `lab serve` adds this link.
    const openFoldIds = findAll(".fold[id][open]").map((fold) => fold.id);
    for (const { plot } of lab.charts.splice(0)) {
      plot.destroy();
    }

    document.open();
    document.write(html);
    document.close();

    if (linkToList) {
      document.body.prepend(linkToList);
    }
    for (const id of openFoldIds) {
      document.getElementById(id)?.setAttribute("open", "");
    }
    scrollTo(0, scrollTop);
  }

  const locatePods = () => new Map(
    findAll(".pods i").map((pod) => [pod.title, { pod, box: pod.getBoundingClientRect() }]));

  // Moves each pod from its last position to its new one. A new pod starts at the position of an
  // evicted pod that has no replacement yet.
  function animatePods(before) {
    const after = locatePods();
    const isEvicted = (name) => !after.has(name) || after.get(name).pod.matches(".terminating");
    const unreplaced = [...before.keys()].filter(
      (name) => isEvicted(name) && !replacedPodNames.has(name));

    for (const [name, { pod, box }] of after) {
      let originName = name;
      if (!before.has(name)) {
        if (unreplaced.length === 0) {
          continue;
        }
        originName = unreplaced.shift();
        replacedPodNames.add(originName);
      }

      const origin = before.get(originName).box;
      const x = origin.left - box.left;
      const y = origin.top - box.top;
      if (Math.abs(x) + Math.abs(y) > 1) {
        pod.animate({ transform: [`translate(${x}px, ${y}px)`, "none"] }, POD_ANIMATION);
      }
    }
  }

  // Replaces elements by their id. A link in them keeps the focus.
  function replaceParts(html) {
    const podsBefore = locatePods();
    const template = document.createElement("template");
    template.innerHTML = html;

    for (const part of [...template.content.children]) {
      const oldPart = document.getElementById(part.id);
      if (!oldPart) {
        continue;
      }
      const focused = document.activeElement;
      const focusedHref = oldPart.contains(focused) && focused.getAttribute("href");
      oldPart.replaceWith(part);
      if (focusedHref) {
        part.querySelector(`[href="${focusedHref}"]`)?.focus({ preventScroll: true });
      }
    }

    if (!matchMedia("(prefers-reduced-motion: reduce)").matches) {
      animatePods(podsBefore);
    }
  }

  // Applies an update, and returns whether this script's document is still the one on display.
  function applyUpdate(update) {
    if (update.page) {
      const page = new DOMParser().parseFromString(update.page, "text/html");
      if (update.ended || page.documentElement.dataset.layout !== root.dataset.layout) {
        replaceDocument(update.page);
        return false;
      }
      lab.loadPage(page);
      version = update.version;
      appliedBatches = 0;
    }

    replaceParts(update.parts);
    // An update repeats all batches since the page was last rendered in full.
    update.samples.slice(appliedBatches).forEach(lab.addSamples);
    appliedBatches = update.samples.length;
    lab.refresh(update.shades);
    return true;
  }

  // Returns the next update, or null if the request fails.
  function fetchUpdate(isLongPoll) {
    const address = new URL(location.href);
    address.searchParams.set("have", version);
    address.searchParams.set("viewer", viewerId);
    if (isLongPoll) {
      address.searchParams.set("wait", "1");
    }
    return fetch(address, { signal: AbortSignal.timeout(TIMEOUT_MS) })
      .then((response) => response.json())
      .catch(() => null);
  }

  // The first request and those after a failure do not wait, so that the page catches up at once.
  async function poll() {
    let isConnected = false;
    let isOnDisplay = true;
    while (isOnDisplay) {
      const update = await fetchUpdate(isConnected);
      isConnected = update !== null;
      document.getElementById("connection").hidden = isConnected;

      if (update) {
        isOnDisplay = applyUpdate(update);
      } else {
        await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
      }
    }
  }

  poll();
})();
