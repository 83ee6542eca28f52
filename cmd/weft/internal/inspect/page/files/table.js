// The same as text: a row for each host, network and endpoint.
import {bits, node} from '/text.js';

const kinds = ['host', 'network', 'endpoint'];
const columns = [
  ['Name', r => r.name], ['Type', r => r.kind], ['State', r => r.item.state], ['Address', r => r.address], ['Network', r => r.network],
  ['Host', r => r.host], ['Ports', r => r.item.ports?.join(', ')],
  ['Received', r => r.rate?.received], ['Sent', r => r.rate?.sent], ['Drops/s', r => r.rate?.dropped],
];
const figures = 7; // the columns from here on are numbers
const drops = columns.length - 1;

export class Table {
  constructor(table, select) {
    this.body = table.tBodies[0];
    this.rows = new Map();
    this.select = select;
    this.by = 1;
    this.up = true;
    this.heads = columns.map(([name], i) => node('th', {scope: 'col', class: i >= figures && 'figure'}, node('button', {type: 'button', text: name, onclick: () => this.sort(i)})));
    table.tHead.rows[0].replaceChildren(...this.heads);
  }

  sort(i) {
    this.up = this.by === i ? !this.up : i < figures;
    this.by = i;
    this.draw(...this.last);
  }

  draw(moment, selected, found) {
    this.last = [moment, selected, found];
    const {hosts, networks, endpoints} = moment.picture;
    const host = new Map(hosts.map(h => [h.id, h.name])), network = new Map(networks.map(n => [n.id, n.name]));
    const row = (kind, item, rest) => ({kind, item, name: item.name || item.addresses?.[0] || item.mac, rate: moment.rates.get(item.id), ...rest});
    let list = [
      ...hosts.map(h => row('host', h, {address: h.facts.find(f => f[0] === 'address')?.[1] ?? ''})),
      ...networks.map(n => row('network', n, {address: n.subnets, network: n.wire ?? n.mode, host: host.get(n.host)})),
      ...endpoints.map(e => row('endpoint', e, {address: e.addresses.join(', '), network: network.get(e.network), host: host.get(e.host)})),
    ];
    if (found) list = list.filter(r => found.has(r.item.id));
    const value = columns[this.by][1], order = new Intl.Collator(undefined, {numeric: true}).compare;
    const compare = this.by >= figures ? (a, b) => (value(a) ?? -1) - (value(b) ?? -1)
      : this.by === 1 ? (a, b) => kinds.indexOf(a.kind) - kinds.indexOf(b.kind) : (a, b) => order(value(a) ?? '', value(b) ?? '');
    list.sort((a, b) => this.up ? compare(a, b) : compare(b, a));
    this.heads.forEach((h, i) => h.setAttribute('aria-sort', i !== this.by ? 'none' : this.up ? 'ascending' : 'descending'));
    this.fill(list, selected);
  }

  // fill keeps the rows that stay, and with them the focus.
  fill(list, selected) {
    const keep = new Set(list.map(r => r.item.id));
    for (const [id, tr] of this.rows) if (!keep.has(id)) { tr.remove(); this.rows.delete(id); }
    let next = this.body.firstElementChild;
    for (const r of list) {
      let tr = this.rows.get(r.item.id);
      if (!tr) {
        tr = node('tr', {}, columns.map((_, i) => node('td', {class: i >= figures && 'figure'})));
        tr.cells[0].append(node('button', {type: 'button', onclick: () => this.select(r.item.id, true)}));
        tr.cells[2].append(node('span'));
        this.rows.set(r.item.id, tr);
      }
      columns.forEach(([, value], i) => {
        const v = value(r), text = v === undefined ? '' : i < figures ? v : i === drops ? (v ? v.toFixed(1) : '0') : bits(v);
        const place = tr.cells[i].firstElementChild ?? tr.cells[i];
        if (place.textContent !== text) place.textContent = text;
      });
      tr.cells[2].firstChild.className = 'badge ' + r.item.state;
      tr.cells[drops].classList.toggle('lost', r.rate?.dropped > 0);
      tr.setAttribute('aria-selected', r.item.id === selected);
      if (tr === next) next = next.nextElementSibling;
      else this.body.insertBefore(tr, next);
    }
  }
}
