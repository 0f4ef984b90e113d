"use strict";
// Looks up and stacks the values of lines. A line has sorted times in `x` and values in `y`, where
// null is a missing value. Stacked areas come highest first, and their `y` holds their tops.
var chartLines = (() => {
  const SAMPLE_DISTANCE_S_MAX = 6;

  // Returns a line's own values. For a stacked area these are its heights, not its tops.
  const ownValues = (line) => ({ x: line.x, y: line.heights ?? line.y });

  // Returns the line's own value that is nearest to a time, or null if none is near. A binary
  // search finds the first sample from that time on, and the one before it wins if it is nearer.
  function valueNear(line, at) {
    const { x: times, y: values } = ownValues(line);
    if (times.length === 0) {
      return null;
    }

    let low = 0;
    let high = times.length - 1;
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if (times[middle] < at) {
        low = middle + 1;
      } else {
        high = middle;
      }
    }

    const isPreviousNearer = low > 0 && at - times[low - 1] < times[low] - at;
    const nearest = isPreviousNearer ? low - 1 : low;
    return Math.abs(times[nearest] - at) <= SAMPLE_DISTANCE_S_MAX ? values[nearest] : null;
  }

  const isVisibleArea = (line) => line.style === "area" && !line.hidden;

  // Returns the visible area on which this line is stacked, or undefined.
  function areaBelow(panel, line) {
    if (line.style !== "area") {
      return undefined;
    }
    return panel.lines.slice(panel.lines.indexOf(line) + 1).find(isVisibleArea);
  }

  // Computes the heights of the areas, so that they can be stacked again when one is hidden.
  function unstack(panel) {
    for (const area of panel.lines.filter((line) => line.style === "area")) {
      const floor = areaBelow(panel, area)?.y ?? [];
      area.heights = area.y.map((top, index) => (top === null ? null : top - (floor[index] || 0)));
    }
  }

  // Computes the tops of the visible areas by adding up their heights, from the lowest area on.
  function stack(panel) {
    let floor = [];
    for (const area of panel.lines.filter(isVisibleArea).reverse()) {
      area.y = area.heights.map((height, index) =>
        height === null ? null : height + (floor[index] || 0));
      floor = area.y;
    }
  }

  return { ownValues, valueNear, areaBelow, unstack, stack };
})();
