"use strict";
// Plays a replay: keeps its time, and shows the server's frame for each moment. Times are seconds
// from the zero of the page's clock. lab/report/serve/player.py describes the requests.
(() => {
  const TICK_MS = 250;
  const TIMEOUT_MS = 20000;
  const STEP_S = 10;
  const MARK_GAP_PX = 2;
  // Safari refuses more than 100 changes of the address in 30 s.
  const ADDRESS_DELAY_MS = 400;

  const byId = (id) => document.getElementById(id);
  const settings = JSON.parse(byId("player-settings").textContent);
  const { begin_s: begin, end_s: end } = settings;
  const root = document.documentElement;
  const [player, slider, speedMenu] = ["player", "moment", "speed"].map(byId);
  const marks = [...player.querySelectorAll(".marks button")];
  const timeOf = (mark) => Number(mark.dataset.at);
  const rounded = (time) => Number(time.toFixed(2));
  const percentOf = (time, [from, to]) => 100 * (time - from) / (to - from || 1);

  let now = settings.at_s;
  let isPlaying = settings.is_playing;
  let isDragging = false;
  let isFetching = false;
  let tickedAtMs = performance.now();
  let addressTimer = null;

  // Rounds as the server does, so that the player and the board show the same second.
  function formatTime(time) {
    const options = { maximumFractionDigits: 0, roundingMode: "halfEven", useGrouping: false };
    return `${time.toLocaleString("en-US", { ...options, signDisplay: "exceptZero" })}\u00a0s`;
  }

  // The overview and the charts have the whole run. The style sheet covers what is still to come.
  function showFrame(frame, time) {
    patchParts(frame, ".zooms");
    for (const section of document.querySelectorAll(".time")) {
      section.style.setProperty("--now", lab.percentOfRun(time));
    }
    byId("overview")?.style.setProperty("--now", percentOf(time, settings.overview_s));
    root.classList.toggle("is-over", time >= end);
    player.dataset.shown = time;
  }

  // Only one request is under way at a time, so a slow server skips frames and builds no queue.
  async function fetchFrame() {
    const time = now;
    if (isFetching || time === Number(player.dataset.shown)) {
      return;
    }

    isFetching = true;
    const reply = await fetch(`replay?frame=${time}`, { signal: AbortSignal.timeout(TIMEOUT_MS) })
      .then((response) => response.json())
      .catch(() => null);
    isFetching = false;

    byId("connection").hidden = reply !== null;
    if (reply) {
      showFrame(reply.frame, time);
      if (!isPlaying) {
        fetchFrame();
      }
    }
  }

  function writeAddress() {
    clearTimeout(addressTimer);
    addressTimer = null;
    history.replaceState(null, "", `?speed=${speedMenu.value}&at=${now}${location.hash}`);
  }

  function showControls() {
    slider.value = now;
    slider.setAttribute("aria-valuetext", formatTime(now));
    player.style.setProperty("--done", percentOf(now, [begin, end]));
    player.classList.toggle("is-playing", isPlaying);
    byId("play").setAttribute("aria-label", isPlaying ? "Pause" : "Play");
    byId("position").textContent = formatTime(now);
    for (const mark of marks) {
      mark.classList.toggle("passed", timeOf(mark) <= now);
    }
  }

  function moveTo(time) {
    now = Math.min(end, Math.max(begin, time));
    isPlaying &&= now < end;
    tickedAtMs = performance.now();

    showControls();
    fetchFrame();
    addressTimer ??= setTimeout(writeAddress, ADDRESS_DELAY_MS);
  }

  function togglePlaying() {
    isPlaying = !isPlaying;
    moveTo(isPlaying && now >= end ? begin : now);
    writeAddress();
  }

  function restart() {
    isPlaying = true;
    moveTo(begin);
  }

  // A jump to a mark pauses, because whoever jumps there wants to talk about it.
  function stopAt(time) {
    isPlaying = false;
    moveTo(time);
  }

  const markTimes = marks.map(timeOf).sort((one, other) => one - other);
  const toNextMark = () => stopAt(markTimes.find((time) => time > now) ?? end);
  const toPreviousMark = () => stopAt(markTimes.findLast((time) => time < now) ?? begin);

  // The time stands still while nobody can see it pass: in a hidden tab, and without a server.
  function tick() {
    const isWatched = !document.hidden && byId("connection").hidden;
    if (isPlaying && isWatched && !isDragging) {
      const elapsedS = (performance.now() - tickedAtMs) / 1000;
      moveTo(rounded(now + Number(speedMenu.value) * elapsedS));
    } else {
      tickedAtMs = performance.now();
      fetchFrame();
    }
  }

  // Centres each mark on its time, and then moves marks apart that would cover each other.
  function spreadMarks(row) {
    const rowMarks = [...row.children];
    const widths = rowMarks.map((mark) => mark.offsetWidth + MARK_GAP_PX);
    const lefts = rowMarks.map((mark, index) =>
      row.clientWidth * percentOf(timeOf(mark), [begin, end]) / 100 - widths[index] / 2);

    let free = 0;
    lefts.forEach((left, index) => {
      lefts[index] = Math.max(left, free);
      free = lefts[index] + widths[index];
    });
    let limit = row.clientWidth;
    for (let index = rowMarks.length - 1; index >= 0; index -= 1) {
      limit = Math.min(lefts[index], limit - widths[index]);
      rowMarks[index].style.left = `${Math.max(limit, 0)}px`;
    }
  }

  const keyHandlers = {
    " ": togglePlaying,
    ArrowLeft: () => moveTo(rounded(now - STEP_S)),
    ArrowRight: () => moveTo(rounded(now + STEP_S)),
    n: toNextMark,
    p: toPreviousMark,
    r: restart,
  };
  // A presenter's remote control sends these keys. On the full page, they scroll.
  const largeScreenKeyHandlers = { PageDown: toNextMark, PageUp: toPreviousMark };

  function handleKey(event) {
    const isLarge = root.classList.contains("large");
    const handler = keyHandlers[event.key] ?? keyHandlers[event.key.toLowerCase()] ??
      (isLarge && largeScreenKeyHandlers[event.key]);
    const isShortcut = event.ctrlKey || event.metaKey || event.altKey;
    const ownUse = event.key === " " ? "button, summary, select" : "select, .entries";
    if (handler && !isShortcut && !event.defaultPrevented && !event.target.closest(ownUse)) {
      event.preventDefault();
      handler();
    }
  }

  byId("play").addEventListener("click", togglePlaying);
  byId("restart").addEventListener("click", restart);
  byId("next")?.addEventListener("click", toNextMark);
  byId("previous")?.addEventListener("click", toPreviousMark);
  for (const mark of marks) {
    mark.addEventListener("click", () => stopAt(timeOf(mark)));
  }
  speedMenu.addEventListener("change", writeAddress);
  slider.addEventListener("input", () => {
    const time = slider.valueAsNumber;
    moveTo(time > begin && time < end ? rounded(time) : time);
  });
  slider.addEventListener("pointerdown", () => { isDragging = true; });
  for (const release of ["pointerup", "pointercancel"]) {
    addEventListener(release, () => { isDragging = false; });
  }
  addEventListener("keydown", handleKey);

  // After a click with the mouse, Space must play or pause, and not repeat that click.
  addEventListener("click", (event) => {
    if (event.detail > 0) {
      event.target.closest("#player button, .mode")?.blur();
    }
  });
  speedMenu.addEventListener("pointerdown", () => {
    speedMenu.addEventListener("change", () => speedMenu.blur(), { once: true });
  });

  const rowObserver = new ResizeObserver((rows) => rows.forEach((row) => spreadMarks(row.target)));
  player.querySelectorAll(".marks").forEach((row) => rowObserver.observe(row));

  showFrame(settings.frame, now);
  showControls();
  setInterval(tick, TICK_MS);
})();
