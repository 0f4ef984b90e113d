"use strict";
// Draws one chart with uPlot. Sizes on its canvas are in device pixels.
var chartPlot = (() => {
  const { areaBelow } = chartLines;
  const SYNCED_EVENTS = ["mousemove", "mouseenter", "mouseleave"];
  const AREA_ALPHA_HEX = "8c";

  const cssVariable = (name) =>
    getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();
  const areaColour = (line) => cssVariable(line.tone) + AREA_ALPHA_HEX;
  const canvasX = (plot, at) => plot.valToPos(at, "x", true);

  function drawShades(plot, shades) {
    const { ctx } = plot;
    const { left, top, width, height } = plot.bbox;
    ctx.save();
    ctx.beginPath();
    ctx.rect(left, top, width, height);
    ctx.clip();

    for (const shade of shades) {
      const beginX = canvasX(plot, shade.begin_s);
      ctx.fillStyle = cssVariable(`${shade.kind}-shade`);
      ctx.fillRect(beginX, top, canvasX(plot, shade.end_s) - beginX, height);
    }
    ctx.restore();
  }

  // Draws a chart's own marks: a shade for a period, and a vertical line for a moment. Each label
  // goes into the first row in which it overlaps no earlier label.
  function drawMarks(plot, marks, [from, to]) {
    const { ctx } = plot;
    const { left, top, width, height } = plot.bbox;
    ctx.save();
    ctx.font = `${11 * devicePixelRatio}px system-ui, sans-serif`;
    ctx.textAlign = "left";
    ctx.textBaseline = "top";

    const rowEnds = [];
    for (const mark of marks.filter(({ begin_s, end_s }) => end_s >= from && begin_s <= to)) {
      const beginX = Math.max(left, canvasX(plot, mark.begin_s));
      const endX = Math.min(left + width, canvasX(plot, mark.end_s));
      ctx.fillStyle = cssVariable(mark.end_s > mark.begin_s ? "fault-shade" : "soft");
      ctx.fillRect(beginX, top, Math.max(endX - beginX, devicePixelRatio), height);

      const labelWidth = ctx.measureText(mark.label).width + 8 * devicePixelRatio;
      const labelX = Math.min(beginX, left + width - labelWidth);
      let row = 0;
      while (row < rowEnds.length && rowEnds[row] > labelX) {
        row += 1;
      }
      rowEnds[row] = labelX + labelWidth;

      const labelY = top + (3 + 14 * row) * devicePixelRatio;
      ctx.fillStyle = cssVariable("ink");
      ctx.fillText(mark.label, labelX + 4 * devicePixelRatio, labelY);
    }
    ctx.restore();
  }

  function drawBound(plot, bound) {
    if (!bound) {
      return;
    }
    const { ctx, bbox } = plot;
    const y = plot.valToPos(bound, "y", true);

    ctx.save();
    ctx.strokeStyle = cssVariable("soft");
    ctx.setLineDash([4 * devicePixelRatio, 4 * devicePixelRatio]);
    ctx.lineWidth = devicePixelRatio;
    ctx.beginPath();
    ctx.moveTo(bbox.left, y);
    ctx.lineTo(bbox.left + bbox.width, y);
    ctx.stroke();
    ctx.restore();
  }

  // Returns the indexes of the samples between two gaps, which a line would not show. Null is a
  // gap, whereas undefined only means that another line has a sample at that time.
  function isolatedPoints(plot, seriesIndex) {
    const values = plot.data[seriesIndex];
    const sampled = [...values.keys()].filter((index) => values[index] !== undefined);
    const hasValue = sampled.map((index) => values[index] !== null);
    return sampled.filter((_, n) => hasValue[n] && !hasValue[n - 1] && !hasValue[n + 1]);
  }

  function seriesOptions(panel, line) {
    const colour = cssVariable(line.tone);
    const series = { show: !line.hidden, stroke: colour };
    const points = { show: true, width: 0, fill: colour };

    if (line.style === "dots") {
      return { ...series, paths: () => null, points: { ...points, size: 3.5 } };
    }
    if (line.style === "rings") {
      const rings = { show: true, size: 8, width: 1.5, fill: "transparent" };
      return { ...series, paths: () => null, points: rings };
    }

    // The lowest area is filled down to zero. The others are filled by `areaBands`.
    const isArea = line.style === "area";
    return {
      ...series,
      width: isArea ? 1 : 1.4,
      fill: isArea && !areaBelow(panel, line) ? areaColour(line) : undefined,
      dash: line.style === "dash" ? [4, 3] : undefined,
      points: { ...points, size: 4, filter: isolatedPoints },
    };
  }

  // Fills each stacked area down to the one below it. uPlot's series 0 holds the times.
  function areaBands(panel) {
    const seriesIndex = (line) => panel.lines.indexOf(line) + 1;
    const upperAreas = panel.lines.filter((line) => !line.hidden && areaBelow(panel, line));
    return upperAreas.map((area) => ({
      series: [seriesIndex(area), seriesIndex(areaBelow(panel, area))],
      fill: areaColour(area),
    }));
  }

  // A logarithmic axis cannot show zero or less, so such values become gaps.
  function drawableValues(panel, line) {
    return panel.log ? line.y.map((value) => (value <= 0 ? null : value)) : line.y;
  }

  const joinLines = (panel) =>
    uPlot.join(panel.lines.map((line) => [line.x, drawableValues(panel, line)]));

  // Returns a range that covers the bound and the visible lines within the time range. A linear
  // axis also includes zero, and a logarithmic one is widened to powers of ten.
  function valueRange(panel, [from, to]) {
    let highest = panel.bound || 0;
    let lowest = Infinity;
    for (const line of panel.lines.filter(({ hidden }) => !hidden)) {
      drawableValues(panel, line).forEach((value, index) => {
        if (value !== null && line.x[index] >= from && line.x[index] <= to) {
          highest = Math.max(highest, value);
          lowest = Math.min(lowest, value);
        }
      });
    }

    if (!panel.log) {
      return [Math.min(0, lowest), (highest > 0 ? highest : 1) * 1.08];
    }
    if (lowest === Infinity) {
      return [1, 10];
    }
    const bottom = 10 ** Math.floor(Math.log10(lowest));
    const top = 10 ** Math.ceil(Math.log10(highest));
    return [bottom, Math.max(top, 10 * lowest)];
  }

  function powersOfTen(plot, axisIndex, low, high) {
    const ticks = [];
    for (let power = Math.ceil(Math.log10(low)); power <= Math.log10(high) + 1e-9; power += 1) {
      ticks.push(10 ** power);
    }
    return ticks;
  }

  // `timeAxis` is what all charts share; see charts.js.
  function createPlot(holder, panel, timeAxis) {
    function zoomToSelection(plot) {
      const { left, width } = plot.select;
      plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
      if (width > 4) {
        timeAxis.setView(plot.posToVal(left, "x"), plot.posToVal(left + width, "x"));
      }
    }

    // The cursors of all charts move together, so only the chart under the mouse reports the time.
    function reportCursor(plot) {
      if (plot.over.matches(":hover")) {
        const { left } = plot.cursor;
        timeAxis.showAt(left >= 0 ? plot.posToVal(left, "x") : null);
      }
    }

    const valueScale = { range: () => valueRange(panel, timeAxis.view()) };
    const valueAxis = {
      size: parseFloat(cssVariable("gutter")),
      gap: 4,
      space: 28,
      stroke: cssVariable("soft"),
      font: "11px system-ui, sans-serif",
      grid: { stroke: cssVariable("grid"), width: 1 },
      ticks: { show: false },
      values: (plot, ticks) => ticks.map((value) => chartFormat.formatBriefly(value, panel.unit)),
    };
    if (panel.log) {
      valueScale.distr = 3; // This is uPlot's code for a logarithmic scale.
      valueAxis.splits = powersOfTen;
      valueAxis.filter = (plot, ticks) => ticks;
    }

    const isNarrow = holder.clientWidth < 560;
    const options = {
      width: holder.clientWidth,
      height: isNarrow && panel.height > 100 ? panel.height - 14 : panel.height,
      legend: { show: false },
      padding: [6, parseFloat(cssVariable("right")), 4, 0],
      cursor: {
        y: false,
        points: { show: false },
        drag: { x: true, y: false, setScale: false, dist: 4 },
        sync: { key: "run", filters: { pub: (type) => SYNCED_EVENTS.includes(type) } },
        bind: { dblclick: () => timeAxis.resetView },
      },
      scales: { x: { time: false, range: timeAxis.view }, y: valueScale },
      axes: [{ show: false }, valueAxis],
      series: [{}, ...panel.lines.map((line) => seriesOptions(panel, line))],
      bands: areaBands(panel),
      hooks: {
        drawClear: [(plot) => drawShades(plot, timeAxis.shades())],
        // Marks come after the grid, whose lines would cross their labels.
        draw: [
          (plot) => drawMarks(plot, panel.marks ?? [], timeAxis.view()),
          (plot) => drawBound(plot, panel.bound),
        ],
        setSelect: [zoomToSelection],
        setCursor: [reportCursor],
      },
    };

    const plot = new uPlot(options, joinLines(panel), holder);
    plot.over.addEventListener("mouseleave", () => timeAxis.showAt(null));
    return plot;
  }

  return { createPlot, joinLines };
})();
