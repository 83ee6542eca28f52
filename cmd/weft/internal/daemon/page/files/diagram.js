// The diagram of connections: clients on the left, servers with their ports on the right, and a line for each flow.
// Lines have no labels, so no text overlaps, however many there are.
import {node, order} from '/text.js';

const svg = 'http://www.w3.org/2000/svg'; // the name of a namespace; nothing is loaded from there

export const partyDetails = party => [party.groups && 'group ' + party.groups.join(', '), party.where].filter(Boolean).join(' · ');

const portKey = flow => JSON.stringify([flow.to, flow.service, flow.allowed]);

const mostServers = 20; // of one client, for one verdict

// foldSweeps replaces the containers that one client has tried by a single server, if there are many. That server's
// button selects the client.
export function foldSweeps(allParties, allFlows) {
  const parties = {...allParties}, flows = [];
  for (const [id, own] of Map.groupBy(allFlows, f => JSON.stringify([f.from, f.allowed, parties[f.to].container]))) {
    const servers = new Set(own.map(f => f.to)), [first] = own;
    if (servers.size <= mostServers || !parties[first.to].container) {
      flows.push(...own);
      continue;
    }
    const service = own.every(f => f.service === first.service) ? first.service : 'various ports';
    parties[id] = {name: `${servers.size} containers`, container: false, where: 'select to see each', selects: first.from};
    flows.push({...first, to: id, service, clients: own.flatMap(f => f.clients)});
  }
  return {parties, flows};
}

// diagram returns the three columns, without lines. choose gets the ID of a party that somebody has clicked on.
export function diagram(parties, flows, selected, choose) {
  if (!flows.length) return [];
  const byName = ([a], [b]) => parties[a].container - parties[b].container || order(parties[a].name, parties[b].name);
  const clients = [...Map.groupBy(flows, f => f.from)].sort(byName);
  const servers = besideTheirClients([...Map.groupBy(flows, f => f.to)].sort(byName), clients);

  const box = (role, id, addresses, ...ports) => {
    const party = parties[id];
    const onclick = () => choose(party.selects ?? id);
    const attributes = {type: 'button', 'data-key': `${role} ${id}`, 'aria-pressed': String(id === selected), title: party.name, onclick};
    const button = node('button', attributes, node('strong', {text: party.name}), node('small', {text: partyDetails(party) || describe(addresses)}));
    return node('div', {class: party.container ? 'party' : 'party zone'}, button, ...ports);
  };
  return [
    node('h3', {text: 'Clients'}), legend(), node('h3', {text: 'Servers'}),
    node('div', {class: 'clients'}, clients.map(([id, own]) => box('client', id, own.flatMap(f => f.clients)))),
    node('div', {class: 'lines'}, document.createElementNS(svg, 'svg')),
    node('div', {class: 'servers'}, servers.map(([id, own]) => box('server', id, own.flatMap(f => f.servers), ports(own)))),
  ];
}

const legend = () => node('p', {class: 'legend'}, ['allowed', 'refused'].map(text => node('span', {class: text, text})));

// besideTheirClients orders servers by the mean position of their clients, so that few lines cross.
function besideTheirClients(servers, clients) {
  const positions = new Map(clients.map(([id], i) => [id, i]));
  const mean = ([, flows]) => flows.reduce((sum, f) => sum + positions.get(f.from), 0) / flows.length;
  return servers.toSorted((a, b) => mean(a) - mean(b));
}

function describe(addresses) {
  const distinct = new Set(addresses);
  return distinct.size === 1 ? addresses[0] : `${distinct.size} addresses`;
}

// ports returns a server's rows: one for each service and verdict, with the refused ones last.
function ports(flows) {
  const distinct = [...new Map(flows.map(f => [portKey(f), f])).values()];
  distinct.sort((a, b) => b.allowed - a.allowed || order(a.service, b.service));
  return distinct.map(f => node('p', {'data-key': portKey(f), class: f.allowed ? 'allowed' : 'refused', text: f.allowed ? `▸ ${f.service}` : `✕ ${f.service} refused`}));
}

// drawLines connects each client with the ports that it has tried. The lines stretch with the window's width.
export function drawLines(element, flows) {
  const canvas = element.querySelector('svg');
  if (!canvas) return;
  const {top, height} = canvas.getBoundingClientRect();
  const middles = new Map();
  for (const end of element.querySelectorAll('[data-key]')) {
    const box = end.getBoundingClientRect();
    middles.set(end.dataset.key, box.top + box.height / 2 - top);
  }
  canvas.setAttribute('viewBox', `0 0 100 ${height}`);
  canvas.setAttribute('preserveAspectRatio', 'none');
  canvas.replaceChildren(...flows.map(flow => {
    const from = middles.get('client ' + flow.from), to = middles.get(portKey(flow));
    const line = document.createElementNS(svg, 'path');
    line.setAttribute('d', `M 0 ${from} C 50 ${from} 50 ${to} 100 ${to}`);
    line.setAttribute('class', flow.allowed ? 'allowed' : 'refused');
    return line;
  }));
}
