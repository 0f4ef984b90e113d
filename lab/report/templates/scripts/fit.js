"use strict";
// Shrinks what must fit into a fixed space: the overview on the large screen, and the first page
// of a printed report. The number of rows and the length of the texts vary from run to run.
(() => {
  const SCALE_MIN = 0.5;
  const SCALE_STEP = 0.04;
  const PRINTED_HEIGHT_PX = 950;  // US Letter, which is shorter than A4, has 965 within the margins.
  const root = document.documentElement;
  const main = document.querySelector("main");
  const overview = document.getElementById("overview");

  // Lowers a variable of the style sheet from 1 until `fits` returns true.
  function shrink(variable, fits) {
    for (let scale = 1; scale >= SCALE_MIN; scale -= SCALE_STEP) {
      root.style.setProperty(variable, scale);
      if (fits()) {
        return;
      }
    }
  }

  function fitLargeScreen() {
    if (overview && root.classList.contains("large")) {
      shrink("--screen-scale", () => overview.scrollHeight <= overview.clientHeight);
    }
  }

  function fitFirstPage() {
    const end = document.querySelector(".about");
    const height = () => end.getBoundingClientRect().bottom - main.getBoundingClientRect().top;
    if (end) {
      shrink("--print-scale", () => height() <= PRINTED_HEIGHT_PX);
    }
  }

  // An update of the live page can add rows to the overview, or take some of its room.
  if (overview) {
    new MutationObserver(fitLargeScreen).observe(overview, { childList: true, subtree: true });
    new ResizeObserver(fitLargeScreen).observe(overview);
  }
  addEventListener("DOMContentLoaded", fitLargeScreen);
  addEventListener("hashchange", fitLargeScreen);
  addEventListener("resize", fitLargeScreen);

  // controls.js, which is loaded earlier, has given the page its printed width by then.
  addEventListener("beforeprint", fitFirstPage);
})();
