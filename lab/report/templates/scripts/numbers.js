"use strict";
// Shows the numbers behind a chart on demand, as a table and as a CSV file.
(() => {
  const isNumber = (value) => typeof value === "number";
  const rounded = (value) => (isNumber(value) ? Number(value.toPrecision(6)) : value);
  const headingsOf = ({ lines, unit }) =>
    lines.map(({ label }) => (unit ? `${label} (${unit})` : label));

  // Returns rows of a time and a value per line. A missing sample is null; a line without a sample
  // at that time has undefined.
  function rowsOf(panel) {
    const lines = panel.lines.map(chartLines.ownValues);
    const [times, ...columns] = uPlot.join(lines.map(({ x, y }) => [x, y]));
    return times.map((at, index) => [at, ...columns.map((column) => rounded(column[index]))]);
  }

  // The apostrophe keeps a spreadsheet from running a label as a formula, as in
  // lab/core/spreadsheet.py.
  function quoteForCsv(label) {
    const escaped = String(label).replace(/(^|[;\t\r\n])(?=[ "]*[=+\-@])/g, "$1'");
    return '"' + escaped.replaceAll('"', '""') + '"';
  }

  function saveCsv(panel) {
    const header = ["at_s", ...headingsOf(panel)].map(quoteForCsv);
    const rows = rowsOf(panel).map((row) => row.map((value) => (isNumber(value) ? value : "")));
    const csv = [header, ...rows].map((row) => row.join(",") + "\r\n").join("");

    const link = document.createElement("a");
    link.href = URL.createObjectURL(new Blob([csv], { type: "text/csv" }));
    link.download = `${panel.id}.csv`;
    link.click();
    URL.revokeObjectURL(link.href);
  }

  const create = (tag, properties) => Object.assign(document.createElement(tag), properties);

  function createTable(panel, rows) {
    const table = create("table");
    const header = table.createTHead().insertRow();
    for (const heading of ["at (s)", ...headingsOf(panel)]) {
      header.append(create("th", { textContent: heading, scope: "col" }));
    }

    const body = table.createTBody();
    for (const row of rows) {
      const texts = row.map((value) => (value === null ? "none" : String(value ?? "")));
      body.insertRow().append(...texts.map((text) => create("td", { textContent: text })));
    }
    return table;
  }

  function describeRows(panel, shownCount, totalCount) {
    let extent = `${totalCount} moments.`;
    if (shownCount < totalCount) {
      extent = `${shownCount} of ${totalCount} moments, those of the stretch shown.`;
    }

    // `n` is the number of samples before the line was thinned.
    if (panel.lines.some((line) => line.n > line.x.length)) {
      return `${extent} Of a long run the lowest and the highest sample of each short stretch ` +
        "are kept here; every one: lab export RUN --format csv";
    }
    return `${extent} Every sample, to four figures.`;
  }

  function updateNumbers(container, panel) {
    if (container.hidden) {
      return;
    }
    const [from, to] = lab.view();
    const allRows = rowsOf(panel);
    const shownRows = allRows.filter(([at]) => at >= from && at <= to);

    const scrollBox = create("div", { className: "entries", tabIndex: 0 });
    scrollBox.setAttribute("role", "region");
    scrollBox.setAttribute("aria-label", `Numbers of ${panel.title}`);
    scrollBox.append(createTable(panel, shownRows));

    const saveButton = create("button", { textContent: "Save as CSV", type: "button" });
    saveButton.addEventListener("click", () => saveCsv(panel));
    const note = create("p");
    note.append(`${describeRows(panel, shownRows.length, allRows.length)} `, saveButton);

    container.replaceChildren(note, scrollBox);
  }

  for (const { panel, figure } of lab.charts) {
    const button = figure.querySelector(".plain");
    const container = figure.querySelector(".numbers");
    button.addEventListener("click", () => {
      container.hidden = !container.hidden;
      button.setAttribute("aria-expanded", String(!container.hidden));
      updateNumbers(container, panel);
    });
    lab.on("view", () => updateNumbers(container, panel));
  }
})();
