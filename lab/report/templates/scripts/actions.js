"use strict";
// Sends the commands of the buttons. The secret arrives in the fragment of the address, which a
// browser sends to no server.
(() => {
  const STORAGE_NAME = "lab-secret";
  const buttons = document.querySelectorAll("#actions button");

  // The live page may have replaced its document while a command was under way.
  function showReply(text) {
    document.getElementById("action-reply")?.replaceChildren(text);
  }

  function updateLock() {
    const secret = /^#secret=([\w-]+)$/.exec(location.hash)?.[1];
    if (secret) {
      sessionStorage.setItem(STORAGE_NAME, secret);
      history.replaceState(null, "", location.pathname);
    }

    const isUnlocked = sessionStorage.getItem(STORAGE_NAME) !== null;
    document.getElementById("actions-locked").hidden = isUnlocked;
    for (const button of buttons) {
      button.disabled = !isUnlocked;
    }
  }

  async function sendCommand({ verb, action }) {
    showReply("Waiting for the run ...");
    try {
      const secret = sessionStorage.getItem(STORAGE_NAME);
      const response = await fetch("/act", {
        method: "POST",
        headers: { "Content-Type": "application/json", Authorization: `Bearer ${secret}` },
        body: JSON.stringify({ verb, action }),
      });
      showReply(await response.text());

      if (response.status === 403) {
        sessionStorage.removeItem(STORAGE_NAME);
      }
      updateLock();
    } catch {
      showReply("The lab did not answer.");
    }
  }

  for (const button of buttons) {
    button.addEventListener("click", () => sendCommand(button.dataset));
  }
  addEventListener("hashchange", updateLock);
  updateLock();
})();
