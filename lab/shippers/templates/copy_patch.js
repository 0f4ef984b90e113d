"use strict";
// Copies the patch exactly as it is stored. The lines on the page lack any carriage returns.
(() => {
  const button = document.getElementById("copy-patch");
  const reply = document.getElementById("copy-reply");

  async function copyPatch() {
    try {
      await navigator.clipboard.writeText(JSON.parse(button.dataset.patch));
      reply.textContent = "The patch is copied.";
    } catch {
      // A page from another machine has no access to the clipboard, unless it uses HTTPS.
      getSelection().selectAllChildren(document.querySelector(".diff code"));
      reply.textContent = "The browser refused. The patch is selected, so press Ctrl+C.";
    }
  }

  button.hidden = false;
  button.addEventListener("click", copyPatch);
})();
