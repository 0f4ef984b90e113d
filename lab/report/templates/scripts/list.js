"use strict";
// Keeps the list of runs up to date, without losing the choice of A and B, the focus or the scroll.
(() => {
  const POLL_MS = 5000;
  const main = document.querySelector("main");
  let shownHtml = main.innerHTML;

  // A link is known by its address, and a radio button by its side and its run.
  const keyOf = (element) => `${element.tagName} ${element.href ?? ""} ${element.name} ${element.value}`;

  function show(html) {
    const checked = [...main.querySelectorAll("input:checked")].map(keyOf);
    const focused = keyOf(document.activeElement);
    const scrollLeft = main.querySelector(".entries")?.scrollLeft ?? 0;

    main.innerHTML = html;
    shownHtml = html;

    for (const element of main.querySelectorAll("a, input, button")) {
      if (checked.includes(keyOf(element))) {
        element.checked = true;
      }
      if (keyOf(element) === focused) {
        element.focus({ preventScroll: true });
      }
    }
    main.querySelector(".entries")?.scrollTo({ left: scrollLeft });
  }

  async function refresh() {
    // Each request reads all results, so a tab that nobody sees makes none.
    if (document.hidden) {
      return;
    }
    const reply = await fetch("/", { cache: "no-store" });
    const page = new DOMParser().parseFromString(await reply.text(), "text/html");
    const html = page.querySelector("main").innerHTML;
    if (reply.ok && html !== shownHtml) {
      show(html);
    }
  }

  async function poll() {
    try {
      await refresh();
    } catch {
      // The server may be restarting, so the list stays as it is until the next attempt.
    }
    setTimeout(poll, POLL_MS);
  }

  if (location.protocol !== "file:") {
    setTimeout(poll, POLL_MS);
  }
})();
