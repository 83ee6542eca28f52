// The page: asks weft every two seconds, keeps the last ten minutes, and shows one moment of them.
import {Connections} from '/connections.js';
import {Graph, sum} from '/graph.js';
import {details, summary} from '/panel.js';
import {Table} from '/table.js';
import {bits, count, identity, matches, node, render, time, withColons} from '/text.js';

const pause = 2000, most = 300;
const $ = id => document.getElementById(id);
const moments = [];
let shown = -1; // the moment that is shown; -1 is the last one
let selected = '';
let viewChosen = false;

const graph = new Graph($('graph'), select);
const tables = [...$('list').children].map(table => new Table(table, select));
const connections = new Connections(draw);
const showsConnections = () => !$('connections').hidden;

// ---- data

let asking = Promise.resolve(), timer;
let answered; // the time of the last moment for which all requests succeeded
let lost = false; // whether the last request has failed

const token = () => sessionStorage.getItem('token') ?? '';

// setToken replaces control characters, which no header can carry.
const setToken = text => sessionStorage.setItem('token', text.trim().replace(/\p{Cc}/gu, '?'));

// takeTokenFromAddress uses the token after #token=, if the address has one.
function takeTokenFromAddress() {
  if (!location.hash.startsWith('#token=')) return;
  const text = location.hash.slice('#token='.length);
  try {
    setToken(decodeURIComponent(text));
  } catch { // it has a % that is no escape
    setToken(text);
  }
  history.replaceState(null, '', '/'); // out of sight, and out of the history
}

// askSoon asks after the request in progress, if there is one.
function askSoon() {
  asking = asking.then(ask).catch(reportError);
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
    lost = false;
    $('login').hidden = true;
    say(moments.at(-1).error);
  } catch (e) {
    lost = true;
    say(`weft does not answer: ${e.message}` + (answered ? `. This is how it was at ${time(answered)}.` : ''));
  }
  timer = setTimeout(askSoon, moments.length > 1 ? pause : pause / 2);
  draw();
}

// get returns the JSON at a path, or null if the token is missing or wrong.
async function get(path) {
  const bytes = String.fromCharCode(...new TextEncoder().encode(token())); // a header has bytes, not letters
  const r = await fetch(path, {headers: bytes ? {Authorization: 'Bearer ' + bytes} : {}, signal: AbortSignal.timeout(15000)});
  if (r.status === 401 || r.status === 431) return null; // 431: the token is too long for a header
  if (!r.ok) throw new Error((await r.text()).trim());
  return r.json();
}

function askForToken() {
  $('login').hidden = false;
  $('token').focus();
  $('token').select();
  say(token() ? 'This token is wrong.' : '');
}

// keep adds a moment. Those with the same picture share it, so that ten minutes take little memory.
function keep(answer, last) {
  const m = {...answer, at: new Date(answer.at), error: answer.error ?? '', rates: new Map()};
  m.picture ??= last.picture;
  if (last && m.at < last.at) { // the host's clock was set back
    moments.length = 0;
    shown = -1;
    last = undefined;
  }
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
  rememberPlace();
  const m = moments.at(showsConnections() ? -1 : shown);
  if (!m) return;
  const {picture} = m, total = m.rates.get('here');
  const outdated = (lost || m !== moments.at(-1)) && `As of ${time(m.at)}`;
  $('host').textContent = picture.hosts[0].name;
  $('summary').textContent = [
    outdated, picture.phase !== 'serving' && picture.phase,
    count(picture.hosts.length, 'host'), count(distinct(picture.networks), 'network'),
    count(picture.endpoints.length, 'endpoint'), picture.leftOut && `${picture.leftOut} not shown`,
    total && bits(total.received + total.sent), m.unmeasured.has('here') && 'LAN traffic not measured',
  ].filter(Boolean).join(' · ');
  if (showsConnections()) {
    const words = searchWords(), hits = connections.draw(picture, words);
    $('matches').textContent = words.length ? hits : '';
    return;
  }
  const found = search(picture);
  $('matches').textContent = found ? found.hits : '';
  $('no-match').hidden = found?.hits !== 0;
  describe(m, outdated);
  timeline(m);
  if ($('list').hidden) graph.draw(m, selected, found?.items);
  else for (const table of tables) table.draw(m, selected, found?.items);
  if (!viewChosen && picture.endpoints.length) chooseView(!graph.legible());
}

const distinct = items => new Set(items.map(identity)).size;

function chooseView(asTable) {
  viewChosen = true;
  $('list').hidden = !asTable;
  $('picture').hidden = asTable;
  $('all').hidden = asTable;
  $('view').textContent = asTable ? 'Picture' : 'Table';
  draw();
}

function showConnections(show) {
  $('connections').hidden = !show;
  $('topology').hidden = show;
  $('show-connections').textContent = show ? 'Topology' : 'Connections';
  connections.recordings = null; // nobody has kept them up to date
  draw();
  askSoon();
}

function describe(m, outdated) {
  const healthy = outdated ? 'Nothing was reported then' : 'The plugin reports no problems';
  $('panel').classList.toggle('details', selected !== '');
  render($('panel'), [
    outdated && node('p', {class: 'why drifted', text: outdated}),
    ...selected ? details(m, selected, {select}) : summary(m, select, healthy),
  ]);
}

// select shows the details of an item; act also opens a network, or leads to the item.
function select(id, act) {
  if (id.startsWith('more ')) {
    graph.open.add(id.slice(5));
    id = id.slice(5);
  }
  if (id !== selected) $('panel').scrollTop = 0;
  selected = id;
  draw();
  if (!act || !id) return;
  if ($('list').hidden) graph.show(id);
  else $('list').querySelector('[aria-selected=true]')?.scrollIntoView({block: 'nearest'});
}

const searchWords = () => $('search').value.trim().toLowerCase().split(/\s+/).filter(Boolean);

// search returns the IDs of the items that match what is typed, each with its rank, the best first. Containers also
// match by their network's name.
function search(picture) {
  const words = searchWords();
  if (!words.length) return null;
  const networks = new Map(picture.networks.map(n => [n.id, n.name]));
  const found = [...picture.endpoints, ...picture.networks, ...picture.hosts].filter(i => matches(
    words, [i.name, networks.get(i.network)], [i.id, i.state, i.mode, i.mac, ...i.addresses ?? [], ...i.facts.map(f => f[1])]));
  const ranks = found.map(i => [i.id, rank(i, words)]).sort(([, a], [, b]) => a - b);
  return {items: new Map(ranks), hits: distinct(found)};
}

// rank is 0 if the words are an item's name, address or port, 1 if they are part of its name, and otherwise 2.
function rank(item, words) {
  const typed = withColons(words.join(' '));
  if ([item.name, ...item.addresses ?? [], ...item.ports ?? []].some(text => withColons(text.toLowerCase()) === typed)) return 0;
  return matches(words, [item.name], []) ? 1 : 2;
}

// ---- the browser's history

// rememberPlace saves what somebody looks at in the current entry, for Reload, Back and Forward.
function rememberPlace() {
  const place = JSON.stringify({
    inConnections: showsConnections(), network: connections.network, party: connections.selected,
    selected, search: $('search').value, asTable: viewChosen ? !$('list').hidden : null,
  });
  if (place !== history.state) history.replaceState(place, '');
}

// arrive shows the place of the current entry. A new entry has none, and leaves the page as it is.
function arrive() {
  takeTokenFromAddress();
  const place = JSON.parse(history.state);
  if (!place) return askSoon();
  connections.network = place.network;
  connections.selected = place.party;
  selected = place.selected;
  $('search').value = place.search;
  showConnections(place.inConnections);
  if (place.asTable !== null) chooseView(place.asTable);
}

// ---- time

function timeline(m) {
  const slider = $('time');
  slider.max = Math.max(0, moments.length - 1);
  slider.value = shown < 0 ? moments.length - 1 : shown;
  slider.setAttribute('aria-valuetext', time(m.at));
  $('live').textContent = lost ? 'Offline' : 'Live';
  $('live').setAttribute('aria-pressed', shown < 0 && !lost);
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
  const m = moments.at(shown), first = e.key === 'Enter' && m && search(m.picture)?.items.keys().next().value;
  if (first && !showsConnections()) select(first, true);
});
$('show-connections').addEventListener('click', () => {
  history.pushState(null, '');
  showConnections(!showsConnections());
});
window.addEventListener('popstate', arrive); // also after somebody has appended a token to the address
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
  setToken($('token').value);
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

arrive();
theme();
