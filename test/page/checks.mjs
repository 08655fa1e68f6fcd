// What every page must keep to: it can be read, and used without a mouse.

/** Runs in the browser. What is hard to read below a selector in one of the themes, by the contrasts of WCAG 2. */
function faint(scope) {
  const root = document.documentElement;
  const light = (c) => c.map((v) => ((v /= 255) <= 0.03928 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4)).reduce((sum, v, i) => sum + v * [0.2126, 0.7152, 0.0722][i], 0);
  const opaque = (text) => {
    const [r, g, b, a = 1] = text.match(/[\d.]+/g)?.map(Number) || [0, 0, 0, 0];
    return a === 1 && [r, g, b];
  };
  const box = (e) => e.getBoundingClientRect();
  const covers = (a, b) => a.left <= b.left && a.right >= b.right && a.top <= b.top && a.bottom >= b.bottom;
  const behind = (e) => {
    for (let at = e; at; at = at.parentElement) {
      const own = opaque(getComputedStyle(at).backgroundColor);
      if (own) return own;
      // In a picture, what comes first is behind what follows.
      for (let s = at.previousElementSibling; s && at.ownerSVGElement; s = s.previousElementSibling)
        if (s.matches("rect") && covers(box(s), box(e))) return opaque(getComputedStyle(s).fill);
    }
    return [255, 255, 255];
  };
  const colours = (e) => { // and what contrast each needs
    const style = getComputedStyle(e);
    if (e.matches("svg.key rect")) return [[style.fill, 3]]; // the line of a chart has the same
    if (e.matches("svg text")) return [[style.fill, 4.5]];
    if (e.placeholder && !e.value) return [[getComputedStyle(e, "::placeholder").color, 4.5]];
    const written = e.matches("input, select, textarea") || [...e.childNodes].some((n) => n.nodeType === 3 && n.data.trim());
    return written ? [[style.color, 4.5]] : [];
  };
  const found = new Set();
  const was = root.dataset.theme;
  for (const theme of ["light", "dark"]) {
    root.dataset.theme = theme;
    for (const e of document.querySelectorAll(`:is(${scope}) *`)) {
      if (!e.getClientRects().length || e.closest(":disabled")) continue;
      for (const [colour, least] of colours(e)) {
        const [a, b] = [light(opaque(colour) || [0, 0, 0]), light(behind(e))].sort((x, y) => y - x);
        if ((a + 0.05) / (b + 0.05) < least) found.add(`${theme} ${e.tagName}.${e.getAttribute("class")} "${(e.textContent || e.placeholder || "").slice(0, 20)}"`);
      }
    }
  }
  was === undefined ? delete root.dataset.theme : (root.dataset.theme = was);
  return [...found];
}

/** Runs in the browser. What a mouse can do and a keyboard cannot, and what has no name to be read out. */
function unreachable() {
  const clickable = "a[href], button, input, select, textarea, label, [role=option]";
  const named = (e) => e.labels?.length || e.getAttribute("aria-label") || e.textContent.trim();
  const byArrows = (e) => e.closest(".message-table tbody")?.parentElement.querySelector('.toggle[tabindex="0"]'); // Tab reaches one row, and the arrow keys the others
  const found = [...document.querySelectorAll("#app *")].filter((e) => (e.matches(clickable) ? e.tabIndex < 0 && !e.matches("label, [role=option]") && !byArrows(e) : getComputedStyle(e).cursor === "pointer" && !e.closest(clickable)));
  const nameless = [...document.querySelectorAll("a[href], button, input, textarea, select")].filter((e) => !named(e));
  return [...found, ...nameless].map((e) => e.outerHTML.slice(0, 60));
}

/** Has the browser complain of a dialog, or of what is found while one types, that not everybody can read and use. */
export const attend = (tab) =>
  tab.addInitScript(`{
    const said = new Set(), passing = "dialog, #found";
    new MutationObserver(() => {
      if (!document.querySelector(passing)) return;
      for (const what of [...(${faint})(passing), ...(${unreachable})()]) if (!said.has(what)) said.add(what), console.error("hard to read or to reach: " + what);
    }).observe(document, { subtree: true, childList: true, attributes: true, attributeFilter: ["open", "disabled"] });
  }`);

/** Collects the commands that a tab shows, and those of actions as they are agreed to. Has the browser complain of an action without one, and of what destroys something and asks for no name. */
export async function actions(tab, shown, agreed) {
  tab.on("console", (m) => {
    const [, what, commands] = /^(shown|agreed): ([^]*)/.exec(m.text()) || [];
    if (what) (what === "shown" ? shown : agreed).add(commands);
  });
  await tab.addInitScript(() => {
    const said = new Set();
    new MutationObserver(() => {
      for (const { textContent: text } of document.querySelectorAll(".command code")) if (!said.has(text)) said.add(text), console.debug("shown: " + text);
    }).observe(document, { subtree: true, childList: true, characterData: true });
    addEventListener("submit", ({ target: form }) => {
      if (!form.closest("dialog")) return;
      const [title, command] = ["h2", ".equivalent code"].map((part) => form.querySelector(part)?.textContent);
      command ? console.debug("agreed: " + command) : console.error(`${title}: no command does the same`);
      const named = [...form.querySelectorAll("label")].some((label) => /^Type .+ to confirm$/.test(label.textContent));
      if (!named && (form.querySelector("[type=submit].danger") || /^(Delete|Purge|Close|Forget|Remove|Unbind)/.test(title))) console.error(`${title}: no name is asked for`);
    }, true);
  });
}

/** Fails if not everybody can read and use what a tab shows. */
export async function forAll(tab, name) {
  const [texts, beyond] = [await tab.evaluate(faint, "main, .side, .top"), await tab.evaluate(unreachable)];
  if (texts.length) throw new Error(`too faint at ${name}: ${texts.join(", ")}`);
  if (beyond.length) throw new Error(`a keyboard cannot use, or no voice can name, at ${name}: ${beyond.join(", ")}`);
}

/** Goes through what a tab shows by the key Tab alone: all that can be used must get the focus, and show that it has it. */
export async function walk(tab, name) {
  const left = () => tab.evaluate(() => [...window.unseen].filter((e) => e.isConnected && !e.disabled).map((e) => e.outerHTML.slice(0, 80)));
  await tab.evaluate(() => {
    const usable = document.querySelectorAll(`main :is(a[href], button, input, select, textarea, [tabindex="0"]):not(.message-table [tabindex="-1"])`);
    window.unseen = new Set([...usable].filter((e) => !e.disabled && e.checkVisibility()));
    document.addEventListener("focusin", ({ target: e }) => getComputedStyle(e).outlineStyle !== "none" && window.unseen.delete(e));
    document.getElementById("main").focus();
  });
  for (let steps = 0, rest; (rest = await left()).length; steps += rest.length) {
    if (steps > 1000) throw new Error(`Tab does not come to, or does not mark, at ${name}: ${rest.join(", ")}`);
    for (let i = 0; i < rest.length; i++) await tab.keyboard.press("Tab");
  }
}
