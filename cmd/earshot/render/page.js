// The server writes the page anew each time. Only what differs is changed here, so that a reader's
// place, a selection and an open list stay.
function become(old, now) {
  if (old.nodeType !== now.nodeType || old.nodeName !== now.nodeName) {
    old.replaceWith(document.importNode(now, true));
    return;
  }
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.data !== now.data) old.data = now.data;
    return;
  }
  for (const a of [...old.attributes]) if (!now.hasAttribute(a.name) && a.name !== 'open') old.removeAttribute(a.name);
  for (const a of now.attributes) if (old.getAttribute(a.name) !== a.value) old.setAttribute(a.name, a.value);
  const was = [...old.childNodes], is = [...now.childNodes];
  is.forEach((n, i) => i < was.length ? become(was[i], n) : old.append(document.importNode(n, true)));
  was.slice(is.length).forEach(n => n.remove());
}
// There is one request or one timer, never more, however often the reader returns to the tab.
let seen = Date.now(), timer, looking = false;
async function look() {
  if (looking) return;
  looking = true;
  clearTimeout(timer);
  try {
    const answer = await fetch(location.href, {signal: AbortSignal.timeout(8000)});
    if (!answer.ok) throw new Error(answer.status);
    const now = new DOMParser().parseFromString(await answer.text(), 'text/html');
    become(document.body, now.body);
    document.title = now.title;
    seen = Date.now();
  } catch (e) {
    const verdict = document.querySelector('h1'), lost = 'This node is unreachable';
    if (verdict.textContent !== lost) verdict.textContent = lost; // a screen reader says it once
    verdict.className = 'bad';
    const text = `No response for ${Math.round((Date.now() - seen) / 1000)} s: this page is stale.`;
    become(document.getElementById('fresh'), Object.assign(document.createElement('p'), {id: 'fresh', className: 'bad', textContent: text}));
    document.body.className = 'old';
    document.title = '? Earshot';
  }
  looking = false;
  wait();
}
function wait() { timer = setTimeout(look, document.hidden ? 15000 : 1500); }
document.addEventListener('visibilitychange', () => { if (!document.hidden) look(); });
wait();
