"use strict";
// Keeps the charts' data, time range (the view) and cursor in step. Later scripts use `lab`. All
// globals are a `var`, because the live page runs the scripts again when it replaces its document.
var lab = (() => {
  const { formatValue, formatBriefly } = chartFormat;
  const { ownValues, valueNear, stack, unstack } = chartLines;

  const readChartData = (page) => JSON.parse(page.getElementById("chart-data").textContent);
  const config = readChartData(document);
  const root = document.documentElement;
  const whole = [config.begin_s, config.end_s];
  const duration = config.end_s - config.begin_s;
  // The zoom stops at 2 s, because no probe samples more than twice a second.
  const viewDurationMin = Math.min(2, duration);
  const listeners = { cursor: [], view: [], ruler: [] };
  const charts = [];
  let view = whole;

  const percentOfRun = (at) => 100 * (at - config.begin_s) / duration;
  const resetView = () => setView(...whole);
  const timeAxis = { view: () => view, shades: () => config.shades, setView, resetView, showAt };

  function notify(topic, value) {
    for (const listener of listeners[topic]) {
      listener(value);
    }
  }

  // An axis that begins before its zero has signed times.
  function formatTime(at, decimals) {
    const sign = config.begin_s < 0 && at > 0 ? "+" : "";
    const seconds = decimals === undefined ? Number(at.toFixed(1)) : at.toFixed(decimals);
    return `${sign}${seconds} s`;
  }

  function draw(chart) {
    chart.plot?.destroy();
    stack(chart.panel);
    chart.plot = chartPlot.createPlot(chart.holder, chart.panel, timeAxis);
  }

  const drawAll = () => charts.forEach(draw);

  // A value in the legend has the class `live` while it follows the cursor, and otherwise shows its
  // resting text, `data-rest`. There a space stands for an empty text that has been saved.
  function showLegendValue(element, panel, line, at) {
    element.dataset.rest ||= element.textContent || " ";
    if (at === null) {
      element.textContent = element.dataset.rest.trim();
    } else {
      const value = valueNear(line, at);
      const format = panel.lines.length > 4 ? formatBriefly : formatValue;
      element.textContent = value === null ? "no sample" : format(value, panel.unit);
    }
    element.classList.toggle("live", at !== null);
  }

  function setRestingText(element, text) {
    element.dataset.rest = text || " ";
    if (!element.matches(".live")) {
      element.textContent = text;
    }
  }

  // Shows the cursor's time and the values at that time. Null means that there is no cursor.
  function showAt(at) {
    for (const clock of document.querySelectorAll(".clock")) {
      clock.textContent = at === null ? config.rest : `at ${formatTime(at, 1)}`;
    }
    for (const cursor of document.querySelectorAll(".now")) {
      cursor.hidden = at === null;
      if (at !== null) {
        cursor.style.setProperty("--x", percentOfRun(at));
      }
    }

    for (const { panel, legendValues } of charts) {
      legendValues.forEach((element, index) => {
        if (element) {
          showLegendValue(element, panel, panel.lines[index], at);
        }
      });
    }
    notify("cursor", at);
  }

  // Moves the cursor without the mouse.
  function pointAt(at) {
    for (const { plot } of charts) {
      plot.setCursor({ left: plot.valToPos(at, "x"), top: 0 });
    }
    showAt(at);
  }

  function describeExtreme(element, line, unit) {
    const { x, y } = ownValues(line);
    const inView = y.filter((_, index) => x[index] >= view[0] && x[index] <= view[1]);
    const present = inView.filter((value) => value !== null);
    if (present.length === 0) {
      return "no sample";
    }

    // The next element has the line's summary for screen readers, which tells what a gap means.
    const hasUnanswered =
      inView.includes(null) && element.nextElementSibling.textContent.endsWith("no answer");
    const suffix = hasUnanswered ? " or no answer" : "";
    if (element.matches(".low")) {
      return `low ${formatValue(Math.min(...present), unit)}${suffix}`;
    }
    return `peak ${formatValue(Math.max(...present), unit)}${suffix}`;
  }

  // A legend gives the peak or low of the view, because the axis next to it is scaled to the view.
  function showExtremes() {
    for (const { panel, legendValues } of charts) {
      legendValues.forEach((element, index) => {
        if (element?.matches(".peak, .low")) {
          setRestingText(element, describeExtreme(element, panel.lines[index], panel.unit));
        }
      });
    }
  }

  // Sets the time range of the charts, and of everything in a section of class `zooms`.
  function setView(from, to) {
    const begin = Math.max(config.begin_s, Math.min(from, config.end_s - viewDurationMin));
    const end = Math.min(config.end_s, Math.max(to, begin + viewDurationMin));
    view = [begin, end];

    for (const section of document.querySelectorAll(".zooms")) {
      section.style.setProperty("--from", percentOfRun(begin));
      section.style.setProperty("--zoom", duration / (end - begin));
    }
    for (const { plot } of charts) {
      plot.setScale("x", { min: begin, max: end });
    }
    showExtremes();
    notify("view", view);
  }

  // Takes over the data of a newer version of the live page, which has the same charts.
  function loadPage(page) {
    readChartData(page).panels.forEach((panel, chartIndex) => {
      const chart = charts[chartIndex];
      unstack(panel);
      chart.panel.marks = panel.marks;
      panel.lines.forEach((line, index) => Object.assign(chart.panel.lines[index], line));

      page.querySelectorAll(`#panel-${panel.id} .value`).forEach((element, index) => {
        setRestingText(chart.legendValues[index], element.textContent);
      });
      chart.isStale = true;
    });
  }

  // Adds a batch of samples, which is keyed by chart and line. Each is inserted by its time,
  // because a slow answer can arrive after a later one.
  function addSamples(batch) {
    for (const chart of charts) {
      for (const line of chart.panel.lines) {
        const [times, values] = batch[chart.panel.id]?.[line.label] ?? [[], []];
        const { x, y } = ownValues(line);
        times.forEach((at, index) => {
          const position = x.findLastIndex((other) => other <= at) + 1;
          x.splice(position, 0, at);
          y.splice(position, 0, values[index]);
          chart.isStale = true;
        });
      }
    }
  }

  function isOnScreen(element) {
    const { top, bottom, width } = element.getBoundingClientRect();
    const isFolded = element.closest("details:not([open])") !== null;
    return width > 0 && !isFolded && bottom >= 0 && top <= innerHeight;
  }

  // Only charts on the screen are redrawn, because the browser usually shares the CPU with the run.
  function drawStale() {
    for (const chart of charts) {
      if (chart.isStale && isOnScreen(chart.holder)) {
        chart.isStale = false;
        stack(chart.panel);
        chart.plot.setData(chartPlot.joinLines(chart.panel));
      }
    }
  }

  // Shows what `loadPage` and `addSamples` have added.
  function refresh(shades) {
    config.shades = shades;
    drawStale();
    showExtremes();

    const isZoomed = view[0] > config.begin_s || view[1] < config.end_s;
    if (isZoomed) {
      notify("ruler");
    }
  }
  addEventListener("scroll", drawStale, { passive: true });

  const modeButton = document.querySelector(".mode");
  const wantsLargeScreen = () => location.hash === "#large" && modeButton !== null;
  root.classList.toggle("large", wantsLargeScreen());
  // `hashchange` would miss a step back in a replay, which changes the rest of the address too.
  addEventListener("popstate", () => {
    if (root.classList.contains("large") !== wantsLargeScreen()) {
      root.classList.toggle("large");
      drawAll();
    }
  });
  modeButton?.addEventListener("click", () => {
    location.hash = wantsLargeScreen() ? "" : "large";
  });
  addEventListener("keydown", (event) => {
    if (event.key === "Escape" && wantsLargeScreen()) {
      location.hash = "";
    }
  });

  for (const panel of config.panels) {
    unstack(panel);
    const figure = document.getElementById(`panel-${panel.id}`);
    const holder = figure.querySelector(".chart");
    const legendValues = panel.lines.map((_, index) =>
      figure.querySelector(`[data-line="${index}"] .value`));
    charts.push({ panel, figure, holder, legendValues, plot: null });
  }
  drawAll();

  return {
    charts, draw, drawAll,
    whole, view: timeAxis.view, setView, resetView, showAt, pointAt, formatTime, percentOfRun,
    loadPage, addSamples, refresh,
    on: (topic, listener) => listeners[topic].push(listener),
  };
})();
