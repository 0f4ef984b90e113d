"use strict";
// Draws the charts, and keeps their time range and their cursor in step. The other scripts use `lab`.
// It is a `var`, because the live page runs this script again when it replaces its document.
var lab = (() => {
  const config = JSON.parse(document.getElementById("chart-data").textContent);
  const root = document.documentElement;
  const isLarge = () => location.hash === "#large" && document.querySelector(".mode") !== null;
  root.classList.toggle("large", isLarge());
  const tone = (name) => getComputedStyle(root).getPropertyValue("--" + name).trim();
  const pixels = (name) => parseFloat(tone(name));
  const whole = [config.begin_s, config.end_s];
  const least = Math.min(2, whole[1] - whole[0]); // The zoom stops at 2 s, because no probe samples more than twice a second.
  const listeners = { at: [], view: [], ruler: [] };
  const charts = [];
  let view = whole;

  const short = (value) => {
    if (value === 0) return "0";
    const size = Math.abs(value);
    if (size >= 1000) return Math.round(value).toLocaleString("en-US");
    return String(Number(value.toPrecision(3)));
  };
  const scaled = (value, step, names) => {
    let place = 0;
    while (Math.abs(value) >= step && place < names.length - 1) { value /= step; place += 1; }
    return short(value) + " " + names[place];
  };
  const one = { nodes: "node", pods: "pod", members: "member" };
  const words = (value, unit) => {
    if (unit === "ms") return scaled(value, 1000, ["ms", "s"]);
    if (unit === "B") return scaled(value, 1000, ["B", "kB", "MB", "GB"]);
    if (unit === "share") return Math.round(100 * value) + " %";
    return unit ? short(value) + " " + (value === 1 && one[unit] || unit) : short(value);
  };
  // An axis that begins before its zero has signed times.
  const moment = (at, decimals) => (whole[0] < 0 && at > 0 ? "+" : "") + (decimals === undefined ? Number(at.toFixed(1)) : at.toFixed(decimals)) + " s";
  const formatTick = (value, unit) => {
    if (unit === "ms" || unit === "B" || unit === "share") return words(value, unit);
    return value >= 10000 ? short(value / 1000) + " k" : short(value);
  };

  // Returns the value of a line that is nearest to a time, or null if none is near.
  const nearest = (line, at) => {
    let low = 0;
    let high = line.x.length - 1;
    if (high < 0) return null;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (line.x[middle] < at) low = middle + 1; else high = middle;
    }
    const place = low > 0 && at - line.x[low - 1] < line.x[low] - at ? low - 1 : low;
    return Math.abs(line.x[place] - at) <= 6 ? line.y[place] : null;
  };
  // Returns a line's own values. For a stacked area these are its heights, not its tops.
  const ownValues = (line) => (line.own ? { x: line.x, y: line.own } : line);
  // Returns the index of the next visible area below this one in the stack, or -1.
  const areaBelow = (panel, index) => {
    const place = panel.lines.findIndex((line, other) => other > index && line.style === "area" && !line.hidden);
    return panel.lines[index].style === "area" && place > 0 ? place : -1;
  };
  // Stacked areas come with their tops, the highest first.
  const unstack = (panel) => panel.lines.forEach((line, index) => {
    const floor = areaBelow(panel, index);
    if (line.style === "area") line.own = line.y.map((top, place) => (top === null || floor < 0 ? top : top - (panel.lines[floor].y[place] || 0)));
  });
  const stack = (panel) => [...panel.lines].reverse().reduce((floor, line) => {
    if (line.style !== "area" || line.hidden) return floor;
    line.y = line.own.map((height, place) => (height === null ? null : height + (floor ? floor[place] || 0 : 0)));
    return line.y;
  }, null);

  const shade = (plot) => {
    const { left, top, width, height } = plot.bbox;
    plot.ctx.save();
    plot.ctx.beginPath();
    plot.ctx.rect(left, top, width, height);
    plot.ctx.clip();
    for (const span of config.shades) {
      const from = plot.valToPos(span.begin_s, "x", true);
      plot.ctx.fillStyle = tone(span.kind + "-shade");
      plot.ctx.fillRect(from, top, plot.valToPos(span.end_s, "x", true) - from, height);
    }
    plot.ctx.restore();
  };
  // A chart can have its own marks: shaded periods, and vertical lines for moments. A label that would overlap another goes below it.
  const drawMarks = (plot, marks) => {
    const { ctx, bbox: { left, top, width, height } } = plot;
    const rowEnds = [];
    ctx.save();
    ctx.font = 11 * devicePixelRatio + "px system-ui, sans-serif";
    [ctx.textAlign, ctx.textBaseline] = ["left", "top"];
    for (const mark of marks.filter(({ begin_s, end_s }) => end_s >= view[0] && begin_s <= view[1])) {
      const from = Math.max(left, plot.valToPos(mark.begin_s, "x", true));
      const to = Math.min(left + width, plot.valToPos(mark.end_s, "x", true));
      ctx.fillStyle = tone(mark.end_s > mark.begin_s ? "fault-shade" : "soft");
      ctx.fillRect(from, top, Math.max(to - from, devicePixelRatio), height);
      const size = ctx.measureText(mark.label).width + 8 * devicePixelRatio;
      const x = Math.min(from, left + width - size);
      const row = [...rowEnds, -Infinity].findIndex((end) => end <= x);
      rowEnds[row] = x + size;
      ctx.fillStyle = tone("ink");
      ctx.fillText(mark.label, x + 4 * devicePixelRatio, top + (3 + 14 * row) * devicePixelRatio);
    }
    ctx.restore();
  };
  const drawBound = (plot, bound) => {
    const { left, width } = plot.bbox;
    const y = plot.valToPos(bound, "y", true);
    plot.ctx.save();
    plot.ctx.strokeStyle = tone("soft");
    plot.ctx.setLineDash([4 * devicePixelRatio, 4 * devicePixelRatio]);
    plot.ctx.lineWidth = devicePixelRatio;
    plot.ctx.beginPath();
    plot.ctx.moveTo(left, y);
    plot.ctx.lineTo(left + width, y);
    plot.ctx.stroke();
    plot.ctx.restore();
  };

  // A sample between two gaps would not show as a line: it is drawn as a point.
  const isolatedPoints = (plot, series) => {
    const known = plot.data[series];
    const found = [];
    let before = null;
    let waiting = -1;
    for (let place = 0; place < known.length; place += 1) {
      if (known[place] === undefined) continue;
      if (known[place] !== null) {
        waiting = before === null ? place : -1;
      } else if (waiting >= 0) {
        found.push(waiting);
        waiting = -1;
      }
      before = known[place];
    }
    if (waiting >= 0) found.push(waiting);
    return found;
  };
  const seriesOf = (panel) => (line, index) => {
    const last = areaBelow(panel, index) < 0;
    const colour = tone(line.tone);
    const show = !line.hidden;
    if (line.style === "dots") return { show, stroke: colour, paths: () => null, points: { show: true, size: 3.5, width: 0, fill: colour } };
    if (line.style === "rings") return { show, stroke: colour, paths: () => null, points: { show: true, size: 8, width: 1.5, fill: "transparent" } };
    const area = line.style === "area";
    const dash = line.style === "dash" ? [4, 3] : undefined;
    const fill = area && last ? tone(line.tone) + "8c" : undefined;
    return { show, stroke: colour, width: (area ? 1 : 1.4), fill, dash, points: { show: true, size: 4, width: 0, fill: colour, filter: isolatedPoints } };
  };

  // Each stacked area is filled down to the one under it; the last one to zero.
  const areas = (panel) => panel.lines.flatMap((line, index) => {
    const floor = areaBelow(panel, index);
    return floor < 0 || line.hidden ? [] : [{ series: [index + 1, floor + 1], fill: tone(line.tone) + "8c" }];
  });

  // Returns the value range of the visible lines within the visible time range.
  const yRange = (panel) => () => {
    let top = panel.bound || 0;
    let bottom = Infinity;
    for (const line of panel.lines) {
      if (line.hidden) continue;
      for (let place = 0; place < line.x.length; place += 1) {
        const value = line.y[place];
        if (value === null || line.x[place] < view[0] || line.x[place] > view[1] || (panel.log && value <= 0)) continue;
        if (value > top) top = value;
        if (value < bottom) bottom = value;
      }
    }
    if (!panel.log) return [Math.min(0, bottom), (top > 0 ? top : 1) * 1.08];
    return bottom < Infinity ? [10 ** Math.floor(Math.log10(bottom)), Math.max(10 ** Math.ceil(Math.log10(top)), 10 * bottom)] : [1, 10];
  };
  const decades = (plot, axis, low, high) => {
    const found = [];
    for (let power = Math.ceil(Math.log10(low)); power <= Math.log10(high) + 1e-9; power += 1) found.push(10 ** power);
    return found;
  };

  const percent = (at) => 100 * (at - whole[0]) / (whole[1] - whole[0]);
  const showAt = (at) => {
    for (const clock of document.querySelectorAll(".clock")) clock.textContent = at === null ? config.rest : "at " + moment(at, 1);
    for (const line of document.querySelectorAll(".now")) {
      line.hidden = at === null;
      if (at !== null) line.style.setProperty("--x", percent(at));
    }
    for (const { panel, values } of charts) {
      values.forEach((place, index) => {
        if (!place) return;
        if (!place.dataset.rest) place.dataset.rest = place.textContent || " ";
        const value = at === null ? null : nearest(ownValues(panel.lines[index]), at);
        place.textContent = at === null ? place.dataset.rest.trim() : value === null ? "no sample" : (panel.lines.length > 4 ? formatTick : words)(value, panel.unit);
        place.classList.toggle("live", at !== null);
      });
    }
    for (const listener of listeners.at) listener(at);
  };
  const pointAt = (at) => {
    for (const { plot } of charts) plot.setCursor({ left: plot.valToPos(at, "x"), top: 0 });
    showAt(at);
  };

  const selected = (plot) => {
    const { left, width } = plot.select;
    plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
    if (width > 4) setView(plot.posToVal(left, "x"), plot.posToVal(left + width, "x"));
  };
  const shared = new Set(["mousemove", "mouseenter", "mouseleave"]);
  const joined = (panel) => uPlot.join(panel.lines.map((line) => [line.x, panel.log ? line.y.map((value) => (value !== null && value <= 0 ? null : value)) : line.y]));
  const build = (holder, panel) => {
    const phone = holder.clientWidth < 560;
    const height = panel.height > 100 && phone ? panel.height - 14 : panel.height;
    const grid = { stroke: tone("grid"), width: 1 };
    const options = {
      width: holder.clientWidth,
      height,
      legend: { show: false },
      padding: [6, pixels("right"), 4, 0],
      cursor: {
        y: false, points: { show: false }, drag: { x: true, y: false, setScale: false, dist: 4 },
        sync: { key: "run", filters: { pub: (type) => shared.has(type) } },
        bind: { dblclick: () => () => setView(...whole) },
      },
      scales: { x: { time: false, range: () => view }, y: { range: yRange(panel), ...(panel.log ? { distr: 3 } : {}) } },
      axes: [
        { show: false },
        {
          size: pixels("gutter"), gap: 4, stroke: tone("soft"), font: "11px system-ui, sans-serif", grid, ticks: { show: false },
          values: (plot, ticks) => ticks.map((value) => formatTick(value, panel.unit)), space: 28, ...(panel.log ? { splits: decades, filter: (plot, ticks) => ticks } : {}),
        },
      ],
      series: [{}, ...panel.lines.map(seriesOf(panel))],
      bands: areas(panel),
      hooks: {
        drawClear: [shade],
        draw: [(plot) => drawMarks(plot, panel.marks ?? []), (plot) => panel.bound && drawBound(plot, panel.bound)],
        setSelect: [selected],
        setCursor: [(plot) => { if (plot.over.matches(":hover")) showAt(plot.cursor.left >= 0 ? plot.posToVal(plot.cursor.left, "x") : null); }],
      },
    };
    const plot = new uPlot(options, joined(panel), holder);
    plot.over.addEventListener("mouseleave", () => showAt(null));
    return plot;
  };
  const draw = (chart) => {
    if (chart.plot) chart.plot.destroy();
    stack(chart.panel);
    chart.plot = build(chart.holder, chart.panel);
  };
  const drawAll = () => charts.forEach(draw);

  // A legend gives the peak or low of the time shown, because the axis next to it is scaled to that time.
  const showPeaks = () => {
    for (const { panel, values } of charts) {
      values.forEach((place, index) => {
        if (!place?.matches(".peak, .low")) return;
        const { x, y } = ownValues(panel.lines[index]);
        const shown = y.filter((value, at) => x[at] >= view[0] && x[at] <= view[1]);
        const present = shown.filter((value) => value !== null);
        const gaps = shown.includes(null) && place.nextElementSibling.textContent.endsWith("no answer") ? " or no answer" : "";
        const [name, extreme] = place.matches(".low") ? ["low ", Math.min] : ["peak ", Math.max];
        place.dataset.rest = present.length ? name + words(extreme(...present), panel.unit) + gaps : "no sample";
        if (!place.matches(".live")) place.textContent = place.dataset.rest;
      });
    }
  };

  // Sets the time range of everything in a section of class `zooms`.
  const setView = (from, to) => {
    const begin = Math.max(whole[0], Math.min(from, whole[1] - least));
    view = [begin, Math.min(whole[1], Math.max(to, begin + least))];
    for (const part of document.querySelectorAll(".zooms")) {
      part.style.setProperty("--from", percent(view[0]));
      part.style.setProperty("--zoom", (whole[1] - whole[0]) / (view[1] - view[0]));
    }
    for (const { plot } of charts) plot.setScale("x", { min: view[0], max: view[1] });
    showPeaks();
    for (const listener of listeners.view) listener(view);
  };

  // The live page calls the next three functions. `load` takes the data of a newer page that has the same charts.
  const load = (page) => {
    JSON.parse(page.getElementById("chart-data").textContent).panels.forEach((panel, place) => {
      const chart = charts[place];
      unstack(panel);
      chart.panel.marks = panel.marks;
      panel.lines.forEach((line, index) => Object.assign(chart.panel.lines[index], line));
      page.querySelectorAll("#panel-" + panel.id + " .value").forEach((value, index) => {
        chart.values[index].dataset.rest = value.textContent || " ";
        if (!chart.values[index].matches(".live")) chart.values[index].textContent = value.textContent;
      });
      chart.stale = true;
    });
  };
  // Adds a batch of points, which is keyed by chart and line. A slow answer can arrive after a later one.
  const append = (batch) => {
    for (const chart of charts) {
      for (const line of chart.panel.lines) {
        const [times, values] = batch[chart.panel.id]?.[line.label] ?? [[], []];
        times.forEach((at, index) => {
          const place = line.x.findLastIndex((other) => other <= at) + 1;
          line.x.splice(place, 0, at);
          (line.own ?? line.y).splice(place, 0, values[index]);
          chart.stale = true;
        });
      }
    }
  };
  // Only charts on the screen are redrawn, because the browser usually shares the CPU with the run.
  const drawStale = () => {
    for (const chart of charts.filter(({ stale }) => stale)) {
      const { top, bottom, width } = chart.holder.getBoundingClientRect();
      if (width === 0 || chart.holder.closest("details:not([open])") || bottom < 0 || top > innerHeight) continue;
      chart.stale = false;
      stack(chart.panel);
      chart.plot.setData(joined(chart.panel));
    }
  };
  const refresh = (shades) => {
    config.shades = shades;
    drawStale();
    showPeaks();
    if (view[0] > whole[0] || view[1] < whole[1]) for (const listener of listeners.ruler) listener();
  };
  addEventListener("scroll", drawStale, { passive: true });
  addEventListener("hashchange", () => {
    if (root.classList.contains("large") === isLarge()) return;
    root.classList.toggle("large");
    drawAll();
  });
  document.querySelector(".mode")?.addEventListener("click", () => { location.hash = isLarge() ? "" : "large"; });

  for (const panel of config.panels) {
    unstack(panel);
    const figure = document.getElementById("panel-" + panel.id);
    const values = panel.lines.map((line, index) => figure.querySelector('[data-line="' + index + '"] .value'));
    charts.push({ panel, figure, values, holder: figure.querySelector(".chart"), plot: null });
  }
  drawAll();
  return { charts, load, append, refresh, words, moment, nearest, ownValues, showAt, pointAt, setView, draw, drawAll, percent, whole, view: () => view, on: (what, listener) => listeners[what].push(listener) };
})();
