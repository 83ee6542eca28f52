// The page: asks weft every two seconds, keeps the last ten minutes, and shows one moment of them.
import {Connections} from '/connections.js';
import {Graph, sum} from '/graph.js';
import {details, summary} from '/panel.js';
import {Table} from '/table.js';
import {bits, count, matches, time} from '/text.js';

const pause = 2000, most = 300;
const $ = id => document.getElementById(id);
const moments = [];
let shown = -1; // the moment that is shown; -1 is the last one
let selected = '', panel = '';
let viewChosen = false;

const graph = new Graph($('graph'), select);
const tables = [...$('list').children].map(table => new Table(table, select));
const connections = new Connections();
const showsConnections = () => !$('connections').hidden;

// ---- data

let token = sessionStorage.getItem('token') ?? '';
if (location.hash.startsWith('#token=')) {
  token = decodeURIComponent(location.hash.slice(7));
  sessionStorage.setItem('token', token);
  history.replaceState(null, '', '/'); // out of sight, and out of the history
}

let asking = Promise.resolve(), timer;
let answered; // the time of the last moment for which all requests succeeded

// askSoon asks after the request in progress, if there is one.
function askSoon() {
  asking = asking.then(ask);
}

async function ask() {
  clearTimeout(timer);
  const last = moments.at(-1);
  try {
    const data = await get('/data?have=' + (last?.revision ?? ''));
    document.body.classList.toggle('closed', !data);
    if (!data) return askForToken();
    keep(data, last);
    if (showsConnections()) {
      connections.recordings = await get('/connections');
      if (!connections.recordings) return askForToken();
    }
    answered = moments.at(-1).at;
    $('login').hidden = true;
    say(moments.at(-1).error);
    draw();
  } catch (e) {
    say(`weft does not answer: ${e.message}` + (answered ? `. This is how it was at ${time(answered)}.` : ''));
  }
  timer = setTimeout(askSoon, moments.length > 1 ? pause : pause / 2);
}

// get returns the JSON at a path, or null if the token is missing or wrong.
async function get(path) {
  const r = await fetch(path, {headers: token ? {Authorization: 'Bearer ' + token} : {}, signal: AbortSignal.timeout(15000)});
  if (r.status === 401) return null;
  if (!r.ok) throw new Error(await r.text());
  return r.json();
}

function askForToken() {
  $('login').hidden = false;
  say(token ? 'This token is wrong.' : '');
}

// keep adds a moment. Those with the same picture share it, so that ten minutes take little memory.
function keep(answer, last) {
  const m = {...answer, at: new Date(answer.at), error: answer.error ?? '', rates: new Map()};
  m.picture ??= last.picture;
  if (last && m.at <= last.at) return;
  const seconds = last && (m.at - last.at) / 1000;
  for (const [id, now] of Object.entries(m.traffic)) {
    const was = last?.traffic[id] ?? now, rate = k => last ? Math.max(0, now[k] - was[k]) / seconds : 0; // a new link begins at 0
    m.rates.set(id, {received: rate('receivedBytes'), sent: rate('sentBytes'), dropped: rate('dropped'), lost: now.dropped});
  }
  if (last) last.traffic = {};
  if (last && last === moments[0] && !last.rated) moments.length = 0; // it has no rates
  m.rated = Boolean(last);
  const own = m.picture.endpoints.filter(e => m.rates.has(e.id));
  for (const key of ['network', 'host']) {
    for (const [id, list] of Map.groupBy(own, e => e[key])) m.rates.set(id, sum(list.map(e => m.rates.get(e.id))));
  }
  m.unmeasured = unmeasured(m);
  moments.push(m);
  if (moments.length > most) {
    moments.shift();
    if (shown >= 0) shown = Math.max(0, shown - 1);
  }
}

// unmeasured returns the IDs of the endpoints whose counters are inside their containers, with their networks and host.
function unmeasured({picture, rates}) {
  const lans = new Set(picture.networks.filter(n => ['macvlan', 'ipvlan'].includes(n.mode)).map(n => n.id));
  return new Set(picture.endpoints.filter(e => lans.has(e.network) && !rates.has(e.id)).flatMap(e => [e.id, e.network, e.host]));
}

function say(text) {
  $('trouble').hidden = !text;
  if ($('trouble').textContent !== text) $('trouble').textContent = text;
}

// ---- what is shown

function draw() {
  const m = moments.at(shown);
  if (!m) return;
  const {picture} = m, found = search(picture), total = m.rates.get('here');
  $('host').textContent = picture.hosts[0].name;
  $('summary').textContent = [
    picture.phase !== 'serving' && picture.phase, count(picture.hosts.length, 'host'), count(picture.networks.length, 'network'),
    count(picture.endpoints.length, 'endpoint'), picture.leftOut && `${picture.leftOut} not shown`,
    total && bits(total.received + total.sent), m.unmeasured.has('here') && 'LAN traffic not measured',
  ].filter(Boolean).join(' · ');
  if (showsConnections()) {
    const hits = connections.draw(moments.at(-1).picture, searchWords());
    $('matches').textContent = found ? hits : '';
    return;
  }
  $('matches').textContent = found ? found.hits : '';
  describe(m);
  timeline(m);
  if ($('list').hidden) graph.draw(m, selected, found?.items);
  else for (const table of tables) table.draw(m, selected, found?.items);
  if (!viewChosen && picture.endpoints.length) chooseView(!graph.legible());
}

function chooseView(asTable) {
  viewChosen = true;
  $('list').hidden = !asTable;
  $('picture').hidden = asTable;
  $('all').hidden = asTable;
  $('view').textContent = asTable ? 'Picture' : 'Table';
  draw();
}

function toggleConnections() {
  const show = !showsConnections();
  $('connections').hidden = !show;
  $('topology').hidden = show;
  $('show-connections').textContent = show ? 'Topology' : 'Connections';
  askSoon();
}

// describe renews the panel, but not under the hands of whoever uses it.
function describe(m) {
  const key = selected + m.revision + shown, busy = $('panel').contains(document.activeElement) && document.activeElement !== $('panel');
  if (busy && panel === key) return;
  const to = $('to')?.value, top = panel.startsWith(selected) ? $('panel').scrollTop : 0;
  $('panel').replaceChildren(...selected ? details(m, selected, {select}) : summary(m, select));
  if (to && panel === key && $('to')) {
    $('to').value = to;
    $('to').dispatchEvent(new Event('change'));
  }
  $('panel').scrollTop = top;
  panel = key;
}

// select shows the details of an item; act also opens a network, or leads to the item.
function select(id, act) {
  if (id.startsWith('more ')) {
    graph.open.add(id.slice(5));
    id = id.slice(5);
  }
  selected = id;
  panel = '';
  $('panel').classList.toggle('details', id !== '');
  draw();
  if (!act || !id) return;
  if ($('list').hidden) graph.show(id);
  else $('list').querySelector('[aria-selected=true]')?.scrollIntoView({block: 'nearest'});
}

const searchWords = () => $('search').value.trim().toLowerCase().split(/\s+/).filter(Boolean);

// search returns the items that match what is typed, and those that lead to them.
function search(picture) {
  const words = searchWords();
  if (!words.length) return null;
  const items = new Set();
  let hits = 0;
  for (const i of [...picture.endpoints, ...picture.networks, ...picture.hosts]) {
    if (!matches(words, [i.name], [i.id, i.state, i.mode, i.mac, ...i.addresses ?? [], ...i.facts.map(f => f[1])])) continue;
    items.add(i.id);
    hits++;
  }
  return {items, hits};
}

// ---- time

function timeline(m) {
  const slider = $('time');
  slider.max = Math.max(0, moments.length - 1);
  slider.value = shown < 0 ? moments.length - 1 : shown;
  slider.setAttribute('aria-valuetext', time(m.at));
  $('live').setAttribute('aria-pressed', shown < 0);
  $('clock').textContent = time(m.at) + (shown < 0 ? '' : `, ${Math.round((moments.at(-1).at - m.at) / 1000)} s ago`);
  const c = $('spark'), scale = devicePixelRatio, css = getComputedStyle(document.documentElement);
  c.width = c.clientWidth * scale;
  c.height = c.clientHeight * scale;
  const pen = c.getContext('2d'), step = c.width / Math.max(1, moments.length - 1);
  const totals = moments.map(m => m.rates.get('here')), top = Math.max(1, ...totals.map(t => t ? t.received + t.sent : 0));
  pen.fillStyle = css.getPropertyValue('--traffic');
  pen.globalAlpha = .35;
  pen.beginPath();
  pen.moveTo(0, c.height);
  totals.forEach((t, i) => pen.lineTo(i * step, c.height - (t ? (t.received + t.sent) / top : 0) * (c.height - 4 * scale)));
  pen.lineTo(c.width, c.height);
  pen.fill();
  pen.globalAlpha = 1;
  pen.fillStyle = css.getPropertyValue('--drops');
  totals.forEach((t, i) => { if (t?.dropped > 0) pen.fillRect(i * step - scale, 0, 2 * scale, 4 * scale); });
}

// ---- controls

$('time').addEventListener('input', () => {
  const at = Number($('time').value);
  shown = at === moments.length - 1 ? -1 : at;
  draw();
});
$('live').addEventListener('click', () => { shown = -1; draw(); });
$('search').addEventListener('input', draw);
$('search').addEventListener('keydown', e => {
  const m = moments.at(shown), first = e.key === 'Enter' && m && search(m.picture)?.items.values().next().value;
  if (first && !showsConnections()) select(first, true);
});
$('show-connections').addEventListener('click', toggleConnections);
$('view').addEventListener('click', () => chooseView($('list').hidden));
$('all').addEventListener('click', () => {
  graph.open = graph.open === true ? new Set() : true;
  $('all').setAttribute('aria-pressed', graph.open === true);
  draw();
  graph.fit();
});
$('in').addEventListener('click', () => graph.zoom(1.25));
$('out').addEventListener('click', () => graph.zoom(.8));
$('fit').addEventListener('click', () => graph.fit());
$('login').addEventListener('submit', e => {
  e.preventDefault();
  token = $('token').value.trim();
  sessionStorage.setItem('token', token);
  askSoon();
});
document.addEventListener('keydown', e => {
  if (e.key === 'Escape') {
    $('search').value = '';
    connections.selected = '';
    select('', false);
  } else if (e.key === '/' && !e.target.matches('input, select')) {
    $('search').focus();
    e.preventDefault();
  }
});

const dark = matchMedia('(prefers-color-scheme: dark)');
function theme() {
  const is = localStorage.getItem('theme') ?? (dark.matches ? 'dark' : 'light');
  document.documentElement.dataset.theme = is;
  $('theme').textContent = is === 'dark' ? 'Light' : 'Dark';
  graph.theme();
  draw();
}
$('theme').addEventListener('click', () => {
  localStorage.setItem('theme', document.documentElement.dataset.theme === 'dark' ? 'light' : 'dark');
  theme();
});
dark.addEventListener('change', theme);

theme();
askSoon();
