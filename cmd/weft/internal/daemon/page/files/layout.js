// Layout: the networks that hosts share are lines, with rows of hosts below and above them. Places depend on
// the picture and the window alone, so that nothing moves while people look.

export const size = {width: 132, height: 46, header: 216};
const row = 54, head = 70, trunk = 14, gap = 70; // of the tree below a network
const column = trunk + gap + size.width + 12;
const lane = 96; // edges from below meet a shared line at multiples of this, and those from above halfway between
const few = 12; // endpoints of a network that are always drawn one by one
const tall = 20; // endpoints in one column
const rank = ['ok', 'stopped', 'unreachable', 'drifted', 'conflict'];

export const worst = items => rank[Math.max(0, ...items.map(i => rank.indexOf(i.state)))];

// shape returns how many hosts stand side by side, and how many networks in each, so that all is as large as
// possible in a window.
export function shape(picture, open, width, height) {
  let best = {room: 1, across: 2}, most = 0;
  const hosts = picture.hosts.length;
  for (let rows = 1; rows <= Math.min(hosts, 12); rows++) {
    for (const across of [2, 3, 4]) {
      const form = {room: Math.ceil(hosts / rows), across}, {nodes} = layout(picture, open, new Set(), form);
      const [left, right] = span(nodes.map(n => n.x), size.header), [top, bottom] = span(nodes.map(n => n.y), 120);
      const zoom = Math.min(width / (right - left), height / (bottom - top));
      if (zoom > 1.02 * most) [best, most] = [form, zoom];
    }
  }
  return best;
}

const span = (list, around) => [list.reduce((a, b) => Math.min(a, b)) - around / 2, list.reduce((a, b) => Math.max(a, b)) + around / 2];

// layout returns nodes with their places, and edges between them. open has the networks of which
// all endpoints are drawn, or is true; the endpoints wanted are drawn in any case. form is what shape returns.
export function layout(picture, open, wanted, {room, across}) {
  const of = Map.groupBy(picture.endpoints, e => e.network);
  // From the left, a host has LANs, overlays and the rest. Their lines are in that order from below, so that few cross.
  const ordered = picture.networks.toSorted((a, b) => !a.wire - !b.wire || (a.mode === 'overlay') - (b.mode === 'overlay'));
  const networks = Map.groupBy(ordered, n => n.host);
  const names = [...new Set(ordered.map(n => n.wire).filter(Boolean))].reverse();
  const wires = names.map((name, i) => ({id: 'wire ' + name, kind: 'wire', name, state: 'ok', x: -130, y: 30 * i}));
  const drawing = {nodes: [], edges: []};
  let end = 0; // of the rows so far
  for (let first = 0; first < picture.hosts.length; first += 2 * room) {
    const begin = drawing.nodes.length;
    for (const [from, down, start] of [[first, 1, 30 * wires.length + 60], [first + room, -1, -90]]) {
      let left = 0;
      for (const host of picture.hosts.slice(from, from + room)) {
        left += place(drawing, host, networks.get(host.id) ?? [], of, {left, start, down, open, wanted, across}) + 60;
      }
    }
    const nodes = drawing.nodes.slice(begin), [top, bottom] = span(nodes.map(n => n.y), 0), y = first && end + (top < 0 ? 210 - top : 110); // with the hosts' names
    for (const n of nodes) n.y += y;
    wires.forEach((wire, i) => line(drawing, wire, nodes, y + 30 * i, -205 - 10 * i));
    end = y + bottom;
  }
  drawing.nodes.push(...wires);
  for (const e of drawing.edges) e.id = `${e.kind} ${e.source} ${e.target}`;
  return drawing;
}

// line draws what networks share: a line, and from it an edge to each of them. Edges begin beside the
// node that they belong to, so that no further nodes are needed. To lower rows, the line leads at x.
function line(drawing, wire, nodes, y, x) {
  const taps = nodes.filter(n => n.kind === 'network' && n.item.wire === wire.name).toSorted((a, b) => a.tap - b.tap);
  const last = taps.at(-1);
  if (!last) return;
  const turns = y === wire.y ? {} : bend(wire, last, [[x, wire.y], [x, y]]);
  drawing.edges.push({kind: 'line', source: wire.id, target: last.id, of: wire.id, state: 'ok', to: beside(last, last.tap, y), ...turns});
  for (const n of taps) {
    const to = beside(n, n.tap, n.y + Math.sign(y - n.y) * size.height / 2);
    drawing.edges.push({kind: 'drop', source: wire.id, target: n.id, of: n.id, state: n.state, from: beside(wire, n.tap, y), to});
  }
}

// beside returns a point as Cytoscape wants the end of an edge: relative to a node.
const beside = (node, x, y) => `${x - node.x}px ${y - node.y}px`;

// place draws a host with its networks side by side, and returns its width.
function place(drawing, host, networks, of, at) {
  const {down, left} = at, shift = down > 0 ? 0 : lane / 2;
  drawing.nodes.push({id: host.id, kind: 'host', name: host.name, state: host.state, item: host, down, x: left + size.header / 2, y: at.start});
  let x = left, y = at.start, deep = 0, wide = size.header, count = 0;
  for (const n of networks) {
    // Shared networks stay in the first row. From the next one, their edges would lead through other networks.
    if (count >= at.across && !n.wire) [x, y, deep, count] = [left, y + down * (deep + 30), 0, 0];
    const parts = visible(n, of.get(n.id) ?? [], at);
    const columns = Math.max(1, Math.ceil(parts.length / tall)), lines = Math.ceil(parts.length / columns);
    const top = {id: n.id, kind: 'network', parent: host.id, name: n.name, item: n, state: n.state, x: x + size.header / 2, y};
    top.tap = shift + lane * Math.round((top.x - shift) / lane);
    drawing.nodes.push(top);
    for (let c = 0; c < columns; c++) {
      const stem = x + trunk + column * c;
      const nodes = parts.slice(c * lines, (c + 1) * lines).map((p, i) => ({...p, parent: host.id, x: stem + gap + size.width / 2, y: y + down * (head + row * i)}));
      for (const p of nodes) {
        drawing.nodes.push(p);
        drawing.edges.push({kind: 'branch', source: n.id, target: p.id, of: p.id, state: p.state, from: beside(top, stem, p.y)});
      }
      const last = nodes.at(-1), turn = y + down * (size.height / 2 + 9);
      if (last) {
        drawing.edges.push({
          kind: 'stem', source: n.id, target: last.id, of: n.id, state: 'ok',
          to: beside(last, stem, last.y), ...bend(top, last, [[top.x, turn], [stem, turn]]),
        });
      }
    }
    deep = Math.max(deep, head + row * lines);
    wide = Math.max(wide, x + column * columns - left);
    x += column * columns + 16;
    count++;
  }
  return wide;
}

// visible returns the nodes of a network's endpoints. Of many, those in trouble are drawn one by
// one, and the others as one node.
function visible(network, endpoints, {open, wanted}) {
  const one = e => ({id: e.id, kind: 'endpoint', name: e.name, item: e, state: e.state});
  if (endpoints.length <= few || open === true || open.has(network.id)) return endpoints.map(one);
  const odd = new Set(endpoints.filter(e => rank.indexOf(e.state) > 2).slice(0, few - 1));
  for (const e of endpoints) if (wanted.has(e.id)) odd.add(e);
  const rest = endpoints.filter(e => !odd.has(e));
  const more = {id: 'more ' + network.id, kind: 'more', members: rest, state: worst(rest)};
  return [...[...odd].map(one), ...rest.length ? [more] : []];
}

// bend returns the corners of an edge as Cytoscape wants them: how far along the straight line
// between its ends, and how far beside it.
function bend(from, to, corners) {
  const dx = to.x - from.x, dy = to.y - from.y, l = Math.hypot(dx, dy);
  return {
    weights: corners.map(([x, y]) => ((x - from.x) * dx + (y - from.y) * dy) / l / l),
    distances: corners.map(([x, y]) => ((y - from.y) * dx - (x - from.x) * dy) / l),
  };
}
