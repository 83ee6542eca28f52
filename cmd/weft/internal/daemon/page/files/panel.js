// What is known of one part of the picture, or all that is wrong.
import {bits, clip, count, hint, identity, leaseTime, name, node} from '/text.js';

const mostParts = 200; // in the list of a network's endpoints

// summary lists the findings, and who drops packets now. The title for no findings is the caller's.
export function summary(moment, select, healthy) {
  const {picture, rates} = moment;
  const drops = picture.endpoints.filter(e => rates.get(e.id)?.dropped > 0);
  const all = picture.findings.length + drops.length;
  const none = picture.phase === 'serving' ? healthy : 'Not checked yet';
  const entry = (severity, id, title, ...lines) => node('button',
    {type: 'button', class: 'finding ' + severity, 'data-key': `${id} ${title}`, onclick: () => select(id, true)},
    node('strong', {text: title}), lines.filter(Boolean).map(text => node('span', {text})));
  return [
    node('h2', {text: all ? count(all, 'problem') : none}),
    ...drops.slice(0, 20).map(e => entry('error', e.id, `${name(e)}: drops packets`, `${rates.get(e.id).dropped.toFixed(1)} a second`)),
    ...picture.findings.map(f => entry(f.severity, f.items[0], `${about(picture, f)}: ${f.title}`, f.detail, f.do && '→ ' + f.do)),
    hint("This page does not check the host's firewall, its settings or Docker. For those, run ", 'weft doctor'),
    hint('Select a host, a network or a container for details.'),
    picture.noSocket && hint("To show all names and ports, weft needs Docker's socket, which gives it full control of Docker: ", 'weft install --docker-socket'),
  ];
}

// about names the endpoint or network of a finding, which itself may know only the ID.
function about(picture, f) {
  const item = find(picture, f.items[0]);
  if (item.mode && f.subject?.startsWith('network ')) return 'network ' + item.name;
  return f.subject && !f.subject.startsWith('endpoint ') ? f.subject : name(item);
}

// details describes the item with this ID.
export function details(moment, id, actions) {
  const {picture} = moment;
  const wire = id.startsWith('wire ') && id.slice(5), more = id.startsWith('more ') && id.slice(5);
  const item = wire ? {name: wire, state: 'ok', facts: []} : find(picture, more || id);
  if (!item) return [node('h2', {text: 'Not there at this time'}), back(actions)];
  const [kind, parts] = wire ? ['shared by these networks', picture.networks.filter(n => n.wire === wire)]
    : item.network ? ['endpoint', []]
      : item.host ? [item.mode + ' network', members(picture, item)]
        : [item.id === 'here' ? 'this host' : 'host', picture.networks.filter(n => n.host === item.id)];
  const host = item.host && find(picture, item.host), network = item.network && find(picture, item.network);
  const unchecked = item.state === 'ok' && (wire || host && host.id !== 'here');
  const elsewhere = part => part.host !== (item.host ?? item.id) && ` on ${picture.hosts.find(h => h.id === part.host).name}`;
  const leases = (item.leases ?? []).map(l => ['lease', `${l.address}, ${leaseTime(l, moment.at)}`]);
  return [
    back(actions),
    node('p', {class: 'kind', text: kind}),
    node('h2', {text: name(item)}),
    !unchecked && node('span', {class: 'badge ' + item.state, text: item.state}),
    ...(item.why ?? []).map(w => node('p', {class: 'why ' + item.state, text: w})),
    ...traffic(moment, item),
    ...explain(picture, item, parts),
    node('h3', {text: 'Facts'}),
    node('dl', {}, [host && ['host', host.name], network && ['network', network.name], ...tunnel(moment, item), ...leases, ...item.facts].filter(Boolean)
      .flatMap(([label, value]) => [node('dt', {text: label}), node('dd', {text: value})])),
    parts.length > 0 && node('h3', {text: count(parts.length, item.host ? 'endpoint' : 'network')}),
    node('ul', {}, parts.slice(0, mostParts).map(p => node('li', {}, link(p, actions), elsewhere(p)))),
    parts.length > mostParts && hint(`The table also has the other ${parts.length - mostParts}.`),
  ];
}

// members returns the endpoints of a network. On an overlay, those of the other hosts follow.
function members(picture, network) {
  const parts = new Set(picture.networks.filter(n => identity(n) === identity(network)).map(n => n.id));
  return picture.endpoints.filter(e => parts.has(e.network)).sort((a, b) => (b.host === network.host) - (a.host === network.host));
}

export const find = (picture, id) => [picture.hosts, picture.networks, picture.endpoints].flatMap(l => l.filter(i => i.id === id))[0];

const back = ({select}) => node('p', {}, node('button', {type: 'button', class: 'link', text: '← All problems', onclick: () => select('', true)}));

const link = (item, {select}) => node('button', {type: 'button', class: 'link', 'data-key': item.id, onclick: () => select(item.id, true)},
  clip([item.name, item.addresses?.[0] ?? ''].filter(Boolean).join(' · ') || item.mac, 40));

function traffic(moment, item) {
  const r = moment.rates.get(item.id);
  const unmeasured = moment.unmeasured.has(item.id) && node('p', {class: 'kind', text: 'The traffic of containers on the LAN is not measured.'});
  if (!r) return item.network && item.host !== 'here' ? [node('p', {class: 'kind', text: 'Its own host counts its traffic.'})] : [unmeasured];
  const out = [node('h3', {text: 'Traffic'}), node('dl', {}, ['received', 'sent'].flatMap(k => [node('dt', {text: k}), node('dd', {text: bits(r[k])})]))];
  if (r.dropped > 0) {
    const reason = item.why?.[0] ?? 'The counters do not say why; the command below follows a packet.';
    out.push(node('p', {class: 'why drops', text: `${r.dropped.toFixed(1)} packets dropped a second, ${r.lost} in all. ${reason}`}));
  } else if (r.lost > 0) {
    out.push(node('p', {class: 'kind', text: `No drops now, ${r.lost} packets in all.`}));
  }
  return [...out, unmeasured];
}

function tunnel(moment, item) {
  const t = moment.tunnels[item.id];
  return t ? [['heartbeats', `${t.answered} of ${t.sent} answered`]] : [];
}

// explain offers the command that follows a packet. It has addresses alone: a name from elsewhere
// could be a command of its own in a shell.
function explain(picture, item, parts) {
  const address = e => e.addresses[0], networks = new Map(picture.networks.map(n => [n.id, n]));
  const joined = (a, b) => a.network === b.network || networks.get(a.network)?.wire && networks.get(a.network).wire === networks.get(b.network)?.wire;
  const local = picture.endpoints.filter(e => e.host === 'here' && e.state !== 'stopped' && address(e));
  const mine = item.network ? [item] : item.host ? parts : picture.endpoints.filter(e => parts.some(n => n.id === e.network));
  const from = item.host === 'here' && item.network ? item : local.find(l => mine.some(m => joined(l, m)));
  if (!from || !address(from)) return [];
  const targets = (from === item ? picture.endpoints : mine).filter(e => e !== from && address(e) && joined(e, from)).slice(0, 100)
    .map(e => [address(e), [e.name, address(e)].filter(Boolean).join(' · ')]);
  const gateway = networks.get(from.network)?.gateway;
  if (gateway) targets.push([gateway, `gateway · ${gateway}`]);
  if (!targets.length) return [];
  const command = node('textarea', {readonly: true, rows: 2, 'aria-label': 'Command', onfocus: () => command.select()});
  const choice = node('select', {'aria-label': 'To', id: 'to', onchange: () => say()}, targets.map(([value, text]) => node('option', {value, text})));
  const say = () => {
    command.textContent = `weft explain ${address(from)} ${choice.value}`;
    copy.textContent = 'Copy';
  };
  const copy = node('button', {type: 'button', id: 'copy', 'data-key': 'copy', onclick: async () => {
    command.select();
    try {
      await navigator.clipboard.writeText(command.value);
    } catch { // browsers have it for pages from this host or with TLS alone
      document.execCommand('copy');
    }
    copy.textContent = 'Copied';
  }});
  say();
  return [node('h3', {text: `Follow a packet from ${clip(name(from), 24)} to`}), node('div', {}, choice, node('div', {class: 'command'}, command, copy))];
}
