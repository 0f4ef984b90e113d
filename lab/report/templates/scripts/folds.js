"use strict";
// Opens a folded part when a link leads into it.
(() => {
  function reveal(id) {
    const target = document.getElementById(id);
    const fold = target?.closest("details.fold");
    if (fold && !fold.open) {
      fold.open = true;
      target.scrollIntoView();
    }
  }

  addEventListener("click", (event) => {
    const link = event.target.closest?.("a[href^='#']");
    reveal(link?.hash.slice(1));
  });
  addEventListener("hashchange", () => reveal(location.hash.slice(1)));

  // The charts are drawn again, because they have no width while they are folded.
  for (const fold of document.querySelectorAll("details.fold")) {
    fold.addEventListener("toggle", () => {
      if (fold.open) {
        lab.charts.filter(({ holder }) => fold.contains(holder)).forEach(lab.draw);
      }
    });
  }
  reveal(location.hash.slice(1));
})();
