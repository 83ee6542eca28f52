// Who has connected to whom on one network: a diagram, a table, and what the recording lacks.
import {diagram, drawLines, foldSweeps, partyDetails} from '/diagram.js';
import {dateAndTime, hint, matches, node, order, render, time} from '/text.js';

const $ = id => document.getElementById(id);
const mostFlows = 200; // in the diagram and the table

export class Connections {
  recordings = null; // the last answer of /connections
  network = ''; // the ID of the network that is shown
  selected = ''; // the ID of the party whose flows alone are shown

  // redraw is called when somebody has chosen a network or a party.
  constructor(redraw) {
    this.redraw = redraw;
  }

  // draw shows the flows that match the words of a search, and returns their number.
  draw(picture, words) {
    for (const part of $('connections').children) part.hidden = !this.recordings;
    if (!this.recordings) return 0;
    const networks = new Map(picture.networks.map(n => [n.id, n])); // without Docker's socket, their names say more than an ID
    const all = this.recordings.map(r => ({...r, name: networks.get(r.id)?.name ?? r.name, mode: networks.get(r.id)?.mode}))
      .sort((a, b) => b.recording - a.recording || !a.since - !b.since || order(a.name, b.name));
    const recording = all.find(r => r.id === this.network) ?? all[0];
    this.network = recording?.id ?? '';
    if (!recording?.parties[this.selected]) this.selected = '';

    const wanted = recording?.flows.filter(f => this.#isWanted(recording, f, words)) ?? [];
    const tabs = all.map(r => ({id: r.id, name: r.name, idle: !r.since, refused: r.flows.filter(f => !f.allowed).length}));
    render($('recordings'), tabs.map(t => this.#tab(t)));
    render($('period'), [node('span', {text: period(recording)})]);
    render($('notes'), notes(recording));
    $('omitted').textContent = omitted(recording, wanted.length);
    this.#drawDiagram(recording?.parties, wanted);
    this.#drawTable(recording?.parties, wanted);
    return wanted.length;
  }

  #isWanted({parties}, flow, words) {
    if (this.selected && flow.from !== this.selected && flow.to !== this.selected) return false;
    if (!words.length) return true;
    const ends = [parties[flow.from], parties[flow.to]];
    const details = [...ends.map(partyDetails), ...flow.clients, ...flow.servers, ...flow.merged ?? [flow.service], outcome(flow)];
    return matches(words, ends.map(p => p.name), details);
  }

  #drawDiagram(allParties, wanted) {
    const folded = this.selected ? {parties: allParties, flows: wanted} : foldSweeps(allParties, wanted);
    const {parties} = folded, flows = limited(parties, folded.flows);
    const choose = id => {
      this.selected = id === this.selected ? '' : id;
      this.redraw();
    };
    render($('diagram'), diagram(parties, flows, this.selected, choose));
    drawLines($('diagram'), flows);
  }

  #drawTable(parties, wanted) {
    const flows = limited(parties, wanted);
    render($('flows'), table(parties, flows));
    flows.forEach((flow, i) => {
      const row = $('flows').tBodies[0].rows[i];
      row.querySelector('.Attempts').textContent = flow.count ? flow.count.toLocaleString() : 'already open';
      row.querySelector('.Last').textContent = recentTime(new Date(flow.last));
    });
  }

  #tab({id, name, idle, refused}) {
    const onclick = () => {
      this.network = id;
      this.selected = '';
      this.redraw();
    };
    return node('button', {type: 'button', 'data-key': id, 'aria-pressed': String(id === this.network), class: idle && 'idle', onclick},
      name, refused > 0 && node('span', {class: 'refused', text: ` ✕ ${refused} refused`}));
  }
}

const verdict = flow => flow.allowed ? 'allowed' : 'refused';

const outcome = flow => (flow.probe ? 'probe ' : '') + verdict(flow);

// limited returns the flows to show, in their order. Of too many, it omits those of the busiest clients, so that a
// scanner hides nobody else.
function limited(parties, flows) {
  const byClient = Map.groupBy(flows, f => f.from);
  const quietestFirst = flows.toSorted((a, b) => byClient.get(a.from).length - byClient.get(b.from).length);
  return quietestFirst.slice(0, mostFlows).sort(byVerdictAndNames(parties));
}

const byVerdictAndNames = parties => (a, b) => a.allowed - b.allowed ||
  order(parties[a.from].name, parties[b.from].name) || order(parties[a.to].name, parties[b.to].name) || order(a.service, b.service);

// period says when a network has recorded.
function period(recording) {
  if (!recording) return 'This host has no networks.';
  if (!recording.since) return 'This network does not record connections.';
  const since = dateAndTime(new Date(recording.since));
  const until = recording.until && dateAndTime(new Date(recording.until));
  if (recording.recording) return until ? `Recording since ${since}, until ${until}.` : `Recording since ${since}.`;
  return `The recording has ended. It began on ${since}` + (until ? `, and lasted until ${until}.` : '.');
}

// omitted explains an empty or a shortened list.
function omitted(recording, wanted) {
  if (wanted > mostFlows) return `${wanted - mostFlows} more entries of the busiest clients are not listed. Search to see them.`;
  if (wanted > 0 || !recording?.since) return '';
  return recording.flows.length ? 'No connection matches.' : 'No connection has been recorded.';
}

// notes says what the list lacks, and how to read it.
function notes(recording) {
  if (!recording) return [];
  const {name, since, fastPathOff, limitedClients, limitedServers, unseen} = recording;
  const warning = text => node('p', {class: 'why drifted', text});
  return [
    node('h2', {text: name}),
    since && hint(`Start of the recording: ${dateAndTime(new Date(since))}`),
    fastPathOff && warning('The fast path is off while this network records.'),
    limitedClients.length > 0 && warning(`${some(limitedClients, 5)} tried more ports or servers than weft records for one client.`),
    limitedServers.length > 0 && warning(`${some(limitedServers, 5)} had more clients than weft records for one server.`),
    unseen.length > 0 && node('h3', {text: 'Not recorded'}),
    node('ul', {}, unseen.map(text => node('li', {text}))),
    since && hint('The verdict is that of the policy. Anti-spoofing, isolation or another firewall may drop what it allows.'),
    since && hint('Attempts are lower bounds. Select a client or a server to see only its connections.'),
    since && hint('For each address and port, run ', 'weft connections --json'),
    !recording.recording && howToRecord(recording),
  ];
}

// howToRecord names the network by its ID: a name could be a command of its own in a shell.
function howToRecord({id, mode}) {
  if (mode === 'macvlan' || mode === 'ipvlan') return hint(`Networks in mode ${mode} cannot record.`);
  const shortID = id.slice('network '.length).slice(0, 12);
  return hint('Networks with a policy always record. To record this one for an hour, run ', `weft connections ${shortID} --record 1h`);
}

// some lists the first items, and counts the others.
function some(list, most) {
  if (list.length <= most + 1) return list.join(', ');
  return `${list.slice(0, most).join(', ')} and ${list.length - most} more`;
}

const recentTime = at => at.toDateString() === new Date().toDateString() ? time(at) : dateAndTime(at);

// table returns the parts of the table. The caller fills in the columns Attempts and Last, which change all the time.
function table(parties, flows) {
  if (!flows.length) return [];
  const cell = (title, text, detail) => node('td', {class: title}, text, detail && node('small', {text: detail}));
  const row = f => node('tr', {class: verdict(f)},
    cell('Verdict', (f.allowed ? '' : '✕ ') + outcome(f), some(f.by, 2)),
    cell('From', parties[f.from].name, some(f.clients, 2)),
    cell('To', parties[f.to].name, some(f.servers, 2)),
    cell('Service', f.service, f.merged && some(f.merged, 3)),
    cell('Attempts'), cell('Last'));
  const titles = ['Verdict', 'From', 'To', 'Service', 'Attempts', 'Last'];
  return [
    node('thead', {}, node('tr', {}, titles.map(text => node('th', {scope: 'col', class: text, text})))),
    node('tbody', {}, flows.map(row)),
  ];
}
