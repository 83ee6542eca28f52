// The same as text: tables of containers, networks and hosts.
import {bits, leaseTime, name, node, order} from '/text.js';

// A column has a value for each row, by which it sorts, and may format it. Its title is also its class in the style sheet.
const state = {title: 'State', value: r => r.item.state === 'ok' ? '' : r.item.state};
const host = {title: 'Host', value: r => r.host};
const traffic = {title: 'Traffic', figure: true, value: r => r.rate && r.rate.received + r.rate.sent, format: bits};
const drops = {title: 'Drops', figure: true, value: r => r.rate?.lost ? r.rate.dropped : undefined, format: n => `${Math.ceil(n)} drops/s`};
const lease = {
  title: 'Lease',
  value: r => r.item.leases?.map(l => l.expires).sort()[0],
  format: (_, r) => [...new Set(r.item.leases.map(l => leaseTime(l, r.at)))].join('\n'),
};
const columns = {
  endpoints: [
    {title: 'Container', value: r => name(r.item)}, state, {title: 'Address', value: r => r.item.addresses.join('\n')},
    {title: 'Ports', value: r => r.item.ports?.join(',\n')}, lease, {title: 'Network', value: r => r.network}, host, traffic, drops,
  ],
  networks: [
    {title: 'Network', value: r => r.item.name}, state, {title: 'Subnet', value: r => r.item.subnets},
    {title: 'Mode', value: r => [r.item.mode, r.item.wire].filter(Boolean).join(', ')}, host, traffic, drops,
  ],
  hosts: [
    {title: 'Host', value: r => r.item.name}, state, {title: 'Address', value: r => r.item.facts.find(f => f[0] === 'address')?.[1]},
    traffic, drops,
  ],
};

function cellText(column, row) {
  const value = column.value(row);
  if (value === undefined) return '';
  return column.format ? column.format(value, row) : value;
}

const sameContainer = (a, b) => Boolean(a.network && a.name) && a.name === b.name && a.host === b.host && a.network !== b.network;

export class Table {
  // The table's ID names the list of the picture that it shows.
  constructor(table, select) {
    this.table = table;
    this.columns = columns[table.id];
    this.rows = new Map();
    this.select = select;
    this.by = this.columns[0];
    this.up = true;
    this.heads = this.columns.map(c => node('th', {scope: 'col', class: c.title}, node('button', {type: 'button', text: c.title, onclick: () => this.sort(c)})));
    table.createTHead().insertRow().append(...this.heads);
    this.body = table.createTBody();
  }

  sort(column) {
    this.up = this.by === column ? !this.up : !column.figure;
    this.by = column;
    this.draw(...this.last);
  }

  draw(moment, selected, found) {
    this.last = [moment, selected, found];
    const {picture, rates, at} = moment;
    const names = new Map([...picture.hosts, ...picture.networks].map(i => [i.id, i.name]));
    const all = picture[this.table.id].map(item => ({
      item, at, rate: rates.get(item.id), network: names.get(item.network), host: picture.hosts.length > 1 ? names.get(item.host) : '',
    }));
    const rank = r => found ? found.get(r.item.id) : 0;
    const list = all.filter(r => !found || found.has(r.item.id)).sort((a, b) => rank(a) - rank(b) || this.compare(a, b));
    this.table.hidden = !list.length;
    this.columns.forEach((c, i) => {
      this.heads[i].hidden = !all.some(r => cellText(c, r));
      this.heads[i].setAttribute('aria-sort', c !== this.by ? 'none' : this.up ? 'ascending' : 'descending');
    });
    this.fill(list, selected);
  }

  // compare orders rows by the chosen column. Those without a value or a name come last.
  compare(a, b) {
    const [x, y] = [a, b].map(this.by.value);
    const missing = this.by === this.columns[0] ? !a.item.name - !b.item.name : !x - !y;
    const difference = this.by.figure ? (x ?? 0) - (y ?? 0) : order(x ?? '', y ?? '');
    return missing || (this.up ? difference : -difference);
  }

  // fill keeps the rows that stay, and with them the focus. A container's further networks continue its row.
  fill(list, selected) {
    const keep = new Set(list.map(r => r.item.id));
    for (const [id, tr] of this.rows) if (!keep.has(id)) { tr.remove(); this.rows.delete(id); }
    let next = this.body.firstElementChild, previous = {};
    for (const r of list) {
      const tr = this.rows.get(r.item.id) ?? this.addRow(r.item.id);
      this.columns.forEach((c, i) => {
        const text = cellText(c, r), place = tr.cells[i].firstElementChild ?? tr.cells[i];
        if (place.textContent !== text) place.textContent = text;
        tr.cells[i].hidden = this.heads[i].hidden;
      });
      tr.cells[1].firstChild.className = 'badge ' + r.item.state;
      tr.classList.toggle('lost', r.rate?.dropped > 0);
      tr.classList.toggle('continued', sameContainer(r.item, previous));
      tr.setAttribute('aria-selected', r.item.id === selected);
      if (tr === next) next = next.nextElementSibling;
      else this.body.insertBefore(tr, next);
      previous = r.item;
    }
  }

  addRow(id) {
    const tr = node('tr', {onclick: () => this.select(id, true)}, this.columns.map(c => node('td', {class: c.title})));
    tr.cells[0].append(node('button', {type: 'button'})); // for the keyboard
    tr.cells[1].append(node('span'));
    this.rows.set(id, tr);
    return tr;
  }
}
