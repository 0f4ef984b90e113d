"use strict";
// Links the log of Kubernetes events to the charts' cursor, and filters it by text and by time.
(() => {
  const log = document.querySelector(".row.log");
  if (!log) {
    return;
  }
  const scrollBox = log.querySelector(".entries");
  const searchField = log.querySelector("input");
  const entries = [...log.querySelectorAll("tbody tr")].map((row) => {
    const button = row.querySelector("button");
    return { row, button, at: Number(button.dataset.at), text: row.textContent.toLowerCase() };
  });
  let markedRow;

  function markRow(row) {
    markedRow?.classList.remove("near");
    markedRow = row;
    markedRow?.classList.add("near");
  }

  // Marks the last visible event up to the cursor, and scrolls to it unless the log has the focus.
  function followCursor(at) {
    if (at === null) {
      markRow(undefined);
      return;
    }
    const row = entries.findLast((entry) => entry.at <= at + 0.05 && !entry.row.hidden)?.row;
    if (row === markedRow) {
      return;
    }

    markRow(row);
    if (row && !scrollBox.contains(document.activeElement)) {
      scrollBox.scrollTop = row.offsetTop - scrollBox.clientHeight / 2;
    }
  }

  function filterRows() {
    const [from, to] = lab.view();
    const words = searchField.value.toLowerCase().split(/\s+/).filter(Boolean);
    for (const { row, at, text } of entries) {
      row.hidden = at < from || at > to || !words.every((word) => text.includes(word));
    }

    const count = entries.filter(({ row }) => !row.hidden).length;
    log.querySelector(".found").textContent = count === entries.length ? "" : `${count} shown`;
  }

  lab.on("cursor", followCursor);
  for (const { row, button, at } of entries) {
    button.addEventListener("click", () => {
      lab.pointAt(at);
      markRow(row);
    });
    button.addEventListener("blur", () => lab.showAt(null));
  }
  searchField.addEventListener("input", filterRows);
  lab.on("view", filterRows);
})();
