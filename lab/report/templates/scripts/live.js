"use strict";
// Keeps the page of a run in progress up to date. lab/report/serve/live_page.py describes the
// updates.
(() => {
  const RETRY_MS = 1000;
  const TIMEOUT_MS = 20000;
  const root = document.documentElement;
  const viewerId = Math.random().toString(36).slice(2);
  let version = root.dataset.version;
  let appliedBatches = 0;

  // Replaces the whole document. A reload would not do, because the server ends with the run.
  function replaceDocument(html) {
    const restoreState = savePageState();
    const linkToList = document.getElementById("all-runs");  // Only `lab serve` adds this link.
    for (const { plot } of lab.charts.splice(0)) {
      plot.destroy();
    }

    document.open();
    document.write(html);
    // The new page's own handlers come first, so the viewer's zoom wins over the initial one.
    addEventListener("load", () => {
      if (linkToList) {
        document.body.prepend(linkToList);
      }
      restoreState();
    });
    document.close();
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

    patchParts(update.parts);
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
