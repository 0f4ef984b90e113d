// Opens a folded part when a link leads into it. The charts are drawn again, because they have no width while they are folded.
(() => {
  "use strict";
  const reveal = (id) => {
    const target = document.getElementById(id);
    const fold = target?.closest("details.fold");
    if (fold && !fold.open) {
      fold.open = true;
      target.scrollIntoView();
    }
  };
  addEventListener("click", (event) => reveal(event.target.closest?.("a[href^='#']")?.hash.slice(1)));
  addEventListener("hashchange", () => reveal(location.hash.slice(1)));
  for (const fold of document.querySelectorAll("details.fold")) {
    fold.addEventListener("toggle", () => lab.charts.filter(({ holder }) => fold.open && fold.contains(holder)).forEach(lab.draw));
  }
  reveal(location.hash.slice(1));
})();
