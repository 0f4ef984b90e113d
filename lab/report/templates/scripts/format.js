"use strict";
// Formats the values in the legends and on the axes of charts.
var chartFormat = (() => {
  const SINGULAR_UNITS = { nodes: "node", pods: "pod", members: "member" };

  function formatNumber(value) {
    if (Math.abs(value) >= 1000) {
      return Math.round(value).toLocaleString("en-US");
    }
    return String(Number(value.toPrecision(3)));
  }

  // Each of the units is 1000 times the one before it.
  function formatInLargestUnit(value, units) {
    let index = 0;
    while (Math.abs(value) >= 1000 && index < units.length - 1) {
      value /= 1000;
      index += 1;
    }
    return `${formatNumber(value)} ${units[index]}`;
  }

  function formatValue(value, unit) {
    if (unit === "ms") {
      return formatInLargestUnit(value, ["ms", "s"]);
    }
    if (unit === "B") {
      return formatInLargestUnit(value, ["B", "kB", "MB", "GB"]);
    }
    if (unit === "share") {
      return `${Math.round(100 * value)} %`;
    }
    if (value === 1) {
      unit = SINGULAR_UNITS[unit] ?? unit;
    }
    return unit ? `${formatNumber(value)} ${unit}` : formatNumber(value);
  }

  // Leaves out the units that the chart's title already gives.
  function formatBriefly(value, unit) {
    if (["ms", "B", "share"].includes(unit)) {
      return formatValue(value, unit);
    }
    return value >= 10000 ? `${formatNumber(value / 1000)} k` : formatNumber(value);
  }

  return { formatValue, formatBriefly };
})();
