"use strict";
// Updates parts of the live page or of a replay in place. What has not changed stays the same
// element, and so keeps its focus, its selection and its animation.
var patchParts = (() => {
  const isCounterpart = (old, fresh) => old.nodeName === fresh.nodeName && old.id === fresh.id;

  function patchAttributes(old, fresh) {
    for (const name of old.getAttributeNames().filter((each) => !fresh.hasAttribute(each))) {
      old.removeAttribute(name);
    }
    for (const { name, value } of fresh.attributes) {
      if (old.getAttribute(name) !== value) {
        old.setAttribute(name, value);
      }
    }
  }

  function patchChildren(old, fresh) {
    const unused = [...old.childNodes];
    const children = [...fresh.childNodes].map((child) => {
      const index = unused.findIndex((candidate) => isCounterpart(candidate, child));
      return index < 0 ? child : patch(unused.splice(index, 1)[0], child);
    });

    unused.forEach((child) => child.remove());
    children.forEach((child, index) => {
      if (old.childNodes[index] !== child) {
        old.insertBefore(child, old.childNodes[index] ?? null);
      }
    });
  }

  // Makes `old` equal to `fresh`, and returns it.
  function patch(old, fresh) {
    if (old.isEqualNode(fresh)) {
      return old;
    }
    if (old.nodeType === Node.ELEMENT_NODE) {
      patchAttributes(old, fresh);
      patchChildren(old, fresh);
    } else {
      old.nodeValue = fresh.nodeValue;
    }
    return old;
  }

  // Each element of `html` updates the one with its id, unless that is within `keptSelector`.
  return (html, keptSelector = null) => {
    const template = document.createElement("template");
    template.innerHTML = html;

    for (const fresh of template.content.children) {
      const old = document.getElementById(fresh.id);
      if (old && !(keptSelector && old.closest(keptSelector))) {
        patch(old, fresh);
      }
    }
  };
})();
