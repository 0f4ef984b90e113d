"use strict";
// Saves the overview as PNG, by drawing the page's SVG image of it on a canvas.
(() => {
  const SCALE = 2;  // `lab export --format png` has the same size.
  const svgLink = document.getElementById("save-svg");

  async function savePng() {
    const image = new Image();
    image.src = svgLink.href;
    await image.decode();

    const canvas = document.createElement("canvas");
    canvas.width = SCALE * image.width;
    canvas.height = SCALE * image.height;
    canvas.getContext("2d").drawImage(image, 0, 0, canvas.width, canvas.height);

    const download = document.createElement("a");
    download.href = canvas.toDataURL("image/png");
    download.download = svgLink.download.replace(/svg$/, "png");
    download.click();
  }

  if (svgLink) {
    document.getElementById("png-choice").hidden = false;
    document.getElementById("save-png").addEventListener("click", savePng);
  }
})();
