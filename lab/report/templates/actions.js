"use strict";
// Sends the commands of the buttons. The secret arrives in the fragment of the address, which a browser sends to no server.
(() => {
  const STORAGE_NAME = "lab-secret";
  const buttons = document.querySelectorAll("#actions button");
  const reply = document.getElementById("action-reply");

  const showLock = () => {
    const given = /^#secret=([\w-]+)$/.exec(location.hash);
    if (given) {
      sessionStorage.setItem(STORAGE_NAME, given[1]);
      history.replaceState(null, "", location.pathname);
    }
    const unlocked = sessionStorage.getItem(STORAGE_NAME) !== null;
    document.getElementById("actions-locked").hidden = unlocked;
    for (const button of buttons) button.disabled = !unlocked;
  };

  const send = async ({ verb, action }) => {
    reply.textContent = "Waiting for the run ...";
    try {
      const headers = { "Content-Type": "application/json", Authorization: `Bearer ${sessionStorage.getItem(STORAGE_NAME)}` };
      const response = await fetch("/act", { method: "POST", headers, body: JSON.stringify({ verb, action }) });
      reply.textContent = await response.text();
      if (response.status === 403) sessionStorage.removeItem(STORAGE_NAME);
      showLock();
    } catch {
      reply.textContent = "The lab did not answer.";
    }
  };

  for (const button of buttons) button.addEventListener("click", () => send(button.dataset));
  addEventListener("hashchange", showLock);
  showLock();
})();
