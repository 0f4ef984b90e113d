"use strict";
// Carries over what a viewer has set up when the live page replaces its document, as it must when
// it gets a new chart, a longer time axis, or the final report.
var savePageState = (() => {
  const findAll = (selector, scope = document) => [...scope.querySelectorAll(selector)];

  // Returns a function that finds the counterpart of an element in the next document: the element
  // of the same kind in the same part of the page, with the same text or else at the same place.
  function locator(element) {
    const partId = element.closest("[id]")?.id;
    const findPeers = () => {
      const part = partId ? document.getElementById(partId) : document.body;
      return part ? [part, ...findAll(element.localName, part)] : [];
    };
    const index = findPeers().indexOf(element);
    const { textContent } = element;

    return () => {
      const peers = findPeers();
      const hasSameText = (peer) => peer?.textContent === textContent;
      const moved = textContent && !hasSameText(peers[index]) && peers.slice(1).find(hasSameText);
      return moved || peers[index];
    };
  }

  // Returns a function that restores the present state.
  return () => {
    const scrollTop = scrollY;
    const openFoldIds = findAll(".fold[id][open]").map((fold) => fold.id);
    // A click hides a line, or opens the numbers of a chart.
    const clicked = findAll('.toggle[aria-pressed="false"], .plain[aria-expanded="true"]');
    const findClicked = clicked.map(locator);
    const findFocused = locator(document.activeElement);
    const view = lab.view();
    const isZoomed = view[0] > lab.whole[0] || view[1] < lab.whole[1];
    const reply = document.getElementById("action-reply")?.textContent;

    return () => {
      for (const id of openFoldIds) {
        document.getElementById(id)?.setAttribute("open", "");
      }
      findClicked.forEach((find) => find()?.click());
      if (isZoomed && lab.charts.length > 0) {
        lab.setView(...view);
      }
      document.getElementById("action-reply")?.append(reply ?? "");

      findFocused()?.focus({ preventScroll: true });
      scrollTo(0, scrollTop);
    };
  };
})();
