"use strict";
// Handles the buttons and keys of the charts, and redraws them when the page changes its width or
// colours.
(() => {
  const RULER_STEPS_S = [0.5, 1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1800, 3600];
  const RULER_INTERVALS_MAX = 12;
  const RESIZE_DELAY_MS = 120;
  const [runBegin, runEnd] = lab.whole;
  const rangeButtons = document.querySelectorAll(".tools button");

  function clampToView(at) {
    const [from, to] = lab.view();
    return Math.min(to, Math.max(from, at));
  }

  function describeValuesAt(panel, at) {
    const visibleLines = panel.lines.filter((line) => !line.hidden);
    const descriptions = visibleLines.map((line) => {
      const value = chartLines.valueNear(line, at);
      const text = value === null ? "no sample" : chartFormat.formatValue(value, panel.unit);
      return `${line.label} ${text}`;
    });
    return `at ${lab.formatTime(at, 1)}: ${descriptions.join(", ")}`;
  }

  // To a screen reader, a chart is a slider over time.
  function bindKeys({ holder, panel }) {
    let cursorAt = runBegin;
    holder.setAttribute("aria-valuemin", Math.floor(runBegin));
    holder.setAttribute("aria-valuemax", Math.ceil(runEnd));
    holder.setAttribute("aria-valuenow", runBegin.toFixed(1));

    function moveCursor(at) {
      cursorAt = clampToView(at);
      lab.pointAt(cursorAt);
      holder.setAttribute("aria-valuenow", cursorAt.toFixed(1));
      holder.setAttribute("aria-valuetext", describeValuesAt(panel, cursorAt));
    }

    // Scales the view around the cursor.
    function scaleView(factor) {
      const [from, to] = lab.view();
      const pivot = clampToView(cursorAt);
      lab.setView(pivot - (pivot - from) * factor, pivot + (to - pivot) * factor);
      moveCursor(cursorAt);
    }

    const keyHandlers = {
      ArrowLeft: (event) => moveCursor(cursorAt - (event.shiftKey ? 10 : 1)),
      ArrowRight: (event) => moveCursor(cursorAt + (event.shiftKey ? 10 : 1)),
      Home: () => moveCursor(lab.view()[0]),
      End: () => moveCursor(lab.view()[1]),
      "+": () => scaleView(0.5),
      "=": () => scaleView(0.5),
      "-": () => scaleView(2),
      Escape: () => {
        lab.resetView();
        lab.showAt(null);
      },
    };
    holder.addEventListener("keydown", (event) => {
      const handler = keyHandlers[event.key];
      const isShortcut = event.ctrlKey || event.metaKey || event.altKey;
      if (handler && !isShortcut) {
        event.preventDefault();
        handler(event);
      }
    });
    holder.addEventListener("blur", () => lab.showAt(null));
  }

  function bindLegend(chart) {
    chart.panel.lines.forEach((line, index) => {
      const button = chart.figure.querySelector(`[data-line="${index}"] .toggle`);
      button.addEventListener("click", () => {
        line.hidden = !line.hidden;
        button.setAttribute("aria-pressed", String(!line.hidden));
        lab.draw(chart);
      });
    });
  }

  // Returns the multiples of the smallest step that does not give the view too many intervals.
  function tickTimes([from, to]) {
    const step = RULER_STEPS_S.find((each) => (to - from) / each <= RULER_INTERVALS_MAX) ?? 7200;
    const times = [];
    for (let at = Math.ceil(from / step) * step; at <= to + 1e-9; at += step) {
      times.push(at);
    }
    return times;
  }

  function createAt(at, tag, className) {
    const element = document.createElement(tag);
    element.className = className;
    element.style.setProperty("--x", lab.percentOfRun(at));
    return element;
  }

  // Replaces the grid lines of all plots that zoom, and the labels of the ruler.
  function drawRuler() {
    const times = tickTimes(lab.view());
    for (const plot of document.querySelectorAll(".zooms .plot")) {
      plot.querySelectorAll(".tick, .at").forEach((old) => old.remove());

      const backdrop = plot.querySelector(".back");
      times.forEach((at, index) => {
        backdrop.append(createAt(at, "i", "tick"));
        if (plot.parentElement.matches(".ruler")) {
          const label = createAt(at, "span", index % 2 ? "at odd" : "at");
          label.textContent = lab.formatTime(at);
          plot.append(label);
        }
      });
    }
  }

  const rangeOf = ({ dataset }) =>
    dataset.from === "" ? lab.whole : [Number(dataset.from), Number(dataset.to)];

  function showView([from, to]) {
    const isNear = (one, other) => Math.abs(one - other) < 0.1;
    for (const button of rangeButtons) {
      const [begin, end] = rangeOf(button);
      const isShown = isNear(from, Math.max(begin, runBegin)) && isNear(to, Math.min(end, runEnd));
      button.setAttribute("aria-pressed", String(isShown));
    }

    const status = document.getElementById("shown");
    status.textContent = `shown: ${lab.formatTime(from, 0)} to ${lab.formatTime(to, 0)}`;
    drawRuler();
  }

  function redrawOnResize() {
    let timer = 0;
    let lastWidth = innerWidth;
    addEventListener("resize", () => {
      if (innerWidth !== lastWidth) {
        lastWidth = innerWidth;
        clearTimeout(timer);
        timer = setTimeout(lab.drawAll, RESIZE_DELAY_MS);
      }
    });
  }

  // A printed page shows the whole run, with everything unfolded.
  function redrawForPrinting() {
    const root = document.documentElement;
    const closedAtLoad = document.querySelectorAll("details:not([open])");
    addEventListener("beforeprint", () => {
      root.dataset.print = "yes";
      lab.resetView();
      closedAtLoad.forEach((fold) => { fold.open = true; });
      lab.drawAll();
    });
    addEventListener("afterprint", () => {
      delete root.dataset.print;
      closedAtLoad.forEach((fold) => { fold.open = false; });
      lab.drawAll();
    });
  }

  lab.charts.forEach(bindKeys);
  lab.charts.forEach(bindLegend);
  for (const button of rangeButtons) {
    button.addEventListener("click", () => lab.setView(...rangeOf(button)));
  }
  lab.on("ruler", drawRuler);
  lab.on("view", showView);

  // The page opens on the incident, once the other scripts listen to the view.
  addEventListener("DOMContentLoaded", () => document.getElementById("focus")?.click());

  redrawOnResize();
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", lab.drawAll);
  matchMedia("print").addEventListener("change", lab.drawAll);
  redrawForPrinting();
})();
