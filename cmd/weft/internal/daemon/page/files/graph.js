// The picture, on a canvas.
import cytoscape from '/cytoscape.mjs';
import {layout, shape, size} from '/layout.js';
import {bits, clip, clipMiddle, leaseTime} from '/text.js';

const marks = {ok: '', stopped: '', unreachable: '', drifted: '! ', conflict: '× '};
const fontSize = 11, leastFontSize = 10; // of labels, in pixels

export class Graph {
  constructor(container, select) {
    this.select = select;
    this.cy = cytoscape({
      container, style: style(), autoungrabify: true, boxSelectionEnabled: false, minZoom: .05, maxZoom: 3,
    });
    this.cy.on('tap', e => select(e.target === this.cy ? '' : e.target.data('of') ?? e.target.id(), e.target !== this.cy));
    container.addEventListener('keydown', e => this.key(e));
    // The whole picture stays in view until somebody chooses another part.
    this.cy.on('dragpan scrollzoom pinchzoom', () => { this.moved = true; });
    this.cy.on('zoom', () => this.names());
    new ResizeObserver(() => this.resize()).observe(container);
    this.open = new Set(); // networks with all their endpoints, or true
    this.dropped = new Set();
    this.drawn = new Map(); // elements as text, by ID
  }

  theme() { this.cy.style(style()); }

  resize() {
    this.cy.resize();
    if (this.last) this.draw(...this.last); // another form may suit the window now
    if (!this.moved) this.fit();
  }

  // legible reports whether the picture shows every endpoint, with a label that is large enough to read.
  legible() {
    this.resize(); // the observer has not seen yet what this frame changed
    return this.cy.nodes('.more').empty() && fontSize * this.cy.zoom() >= leastFontSize;
  }

  // draw makes the picture that of a moment. Only a new structure moves nodes.
  draw(moment, selected, found) {
    this.last = [moment, selected, found];
    // Who dropped packets once stays visible: nodes that come and go would move the others.
    for (const [id, r] of moment.rates) if (r.dropped > 0 && this.dropped.size < 50) this.dropped.add(id);
    const {picture} = moment, again = this.reshape(picture) && !this.moved;
    const drawing = layout(picture, this.open, new Set([selected, ...this.dropped]), this.form);
    const cy = this.cy, places = new Map(drawing.nodes.map(n => [n.id, n]));
    const rates = id => places.get(id)?.members ? sum(places.get(id).members.map(m => moment.rates.get(m.id))) : moment.rates.get(id);
    const dense = drawing.nodes.length > 200 && 'dense';
    const elements = [];
    for (const n of drawing.nodes) {
      const data = {id: n.id, parent: n.parent, label: label(n, moment.at), members: n.members?.length ?? 0};
      const faded = found && !(n.members ?? [n]).some(m => found.has(m.id)) && n.kind !== 'host' && n.kind !== 'wire';
      const classes = [n.kind, n.state, n.down < 0 && 'up', faded && 'faded', n.id === selected && 'selected', dense];
      elements.push({group: 'nodes', data, classes: classes.filter(Boolean), position: {x: n.x, y: n.y}});
    }
    for (const e of drawing.edges) {
      const plain = e.kind === 'line' || e.kind === 'stem', r = plain ? null : rates(e.of), total = r ? r.received + r.sent : 0;
      const lost = r?.dropped > 0, cut = e.kind === 'drop' && e.state === 'unreachable', busy = total >= 1;
      const data = {
        id: e.id, source: e.source, target: e.target, of: e.of, weights: e.weights, distances: e.distances,
        from: e.from ?? 'outside-to-node', to: e.to ?? 'outside-to-node',
        label: lost ? `${Math.ceil(r.dropped)} drops/s` : cut ? 'unreachable' : busy ? bits(total) : '',
        width: lost || cut ? 3.5 : 1 + Math.min(5, Math.log10(1 + total / 1000)),
      };
      const faded = found && !found.has(e.of) && !plain;
      const classes = [e.kind, e.kind === 'line' && e.weights && 'turn', busy && 'busy', (lost || cut) && 'drops', cut && 'cut', faded && 'faded'];
      elements.push({group: 'edges', data, classes: classes.filter(Boolean)});
    }
    this.put(elements);
    if (again) this.fit();
  }

  // reshape chooses the form of the picture, and reports whether it is another one. Endpoints alone, which come and go,
  // change none.
  reshape({hosts, networks, endpoints}) {
    const [width, height] = [this.cy.width(), this.cy.height()];
    const key = [width, height, this.open === true || [...this.open], hosts.map(h => h.id), networks.map(n => n.id)].join();
    if (key === this.shaped || !width && this.form) return false; // hidden, also just after a login
    const was = this.form;
    this.form = shape({hosts, networks, endpoints}, this.open, width, height);
    this.shaped = key;
    return was?.room !== this.form.room || was.across !== this.form.across;
  }

  // put makes these the elements of the picture, and touches those alone that changed.
  put(elements) {
    const drawn = new Map(elements.map(e => [e.data.id, JSON.stringify(e)]));
    this.cy.batch(() => {
      this.cy.elements().filter(e => !drawn.has(e.id())).remove();
      this.cy.add(elements.filter(e => !this.drawn.has(e.data.id)));
      for (const e of elements) {
        const was = this.drawn.get(e.data.id);
        if (!was || was === drawn.get(e.data.id)) continue;
        const old = this.cy.getElementById(e.data.id);
        old.data(e.data);
        old.classes(e.classes);
        if (old.isNode() && !old.isParent()) old.position(e.position);
      }
    });
    this.drawn = drawn;
  }

  // fit shows all.
  fit() {
    const {cy} = this;
    cy.fit(undefined, cy.width() < 600 ? 8 : 36);
    if (cy.zoom() > 1.25) cy.zoom(1.25).center();
    this.moved = false;
  }

  // names keeps the names of hosts readable from afar.
  names() {
    const size = 5 * Math.round(Math.min(60, Math.max(15, 12 / this.cy.zoom())) / 5);
    if (size !== this.size) this.cy.nodes('.host').style('font-size', size);
    this.size = size;
  }

  zoom(by) {
    this.cy.zoom({level: this.cy.zoom() * by, renderedPosition: {x: this.cy.width() / 2, y: this.cy.height() / 2}});
    this.moved = true;
  }

  // show brings a node into view.
  show(id) {
    const n = this.cy.getElementById(id);
    if (n.empty()) return;
    const b = n.renderedBoundingBox();
    if (this.cy.zoom() < .6) this.cy.zoom(.9);
    else if (b.x1 > 0 && b.y1 > 0 && b.x2 < this.cy.width() && b.y2 < this.cy.height()) return;
    this.cy.center(n);
    this.moved = true;
  }

  key(e) {
    const way = {ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1]}[e.key];
    if (way) this.step(...way);
    else if (e.key === '+' || e.key === '=') this.zoom(1.25);
    else if (e.key === '-') this.zoom(.8);
    else if (e.key === '0') this.fit();
    else if (e.key === 'Enter') this.select(this.cy.$('.selected').id() ?? '', true);
    else return;
    e.preventDefault();
  }

  // step selects the next node in a direction: near, and not far aside.
  step(dx, dy) {
    const from = this.cy.$('node.selected').first();
    if (from.empty()) return this.select('here', false);
    const at = from.position();
    let best, least = Infinity;
    this.cy.nodes().forEach(n => {
      const p = n.position(), x = p.x - at.x, y = p.y - at.y;
      const ahead = x * dx + y * dy, aside = Math.abs(x * dy) + Math.abs(y * dx);
      if (n.same(from) || ahead < 8 || ahead + 2 * aside >= least) return;
      [best, least] = [n, ahead + 2 * aside];
    });
    if (best) this.select(best.id(), false);
  }
}

export function sum(list) {
  const all = {received: 0, sent: 0, dropped: 0, lost: 0};
  for (const r of list) if (r) for (const k in all) all[k] += r[k];
  return all;
}

const lines = (...list) => list.filter(Boolean).join('\n');

// ports lists all ports if they fit into a node, and otherwise the first and the number of the others.
function ports(list) {
  const all = list.join(', ');
  return all.length <= 19 || list.length === 1 ? clip(all, 19) : `${clip(list[0], 15)} +${list.length - 1}`;
}

function label(n, at) {
  switch (n.kind) {
    case 'more': return marks[n.state] + `${n.members.length} endpoints`;
    case 'network': {
      const {mode, subnets, egress} = n.item;
      const unnamed = n.name.startsWith(mode + ' '); // its name has the subnet, which is on the next line
      const title = unnamed ? clip(n.name.replace(' ' + subnets.split(',')[0], ''), 30) : `${clipMiddle(n.name, 20)} · ${mode}`;
      return marks[n.state] + lines(title, clip(subnets, 30), clip(egress ?? '', 30));
    }
    case 'endpoint': {
      const address = n.item.addresses[0] ?? n.item.mac;
      const lease = n.item.leases && 'lease: ' + leaseTime(n.item.leases[0], at);
      return marks[n.state] + lines(clipMiddle(n.name, 19), clip(address, 21), ports(n.item.ports ?? []) || lease);
    }
  }
  const address = n.item?.facts.find(f => f[0] === 'address')?.[1];
  return marks[n.state] + clip(n.name, 40) + (address ? '\n' + address : '');
}

// style has the colors of the page's own style sheet.
function style() {
  const css = getComputedStyle(document.documentElement), c = name => css.getPropertyValue('--' + name).trim();
  const font = {'font-family': 'system-ui, "DejaVu Sans", sans-serif', 'font-size': fontSize, color: c('text')};
  const state = (name, shape, line) => ({
    selector: 'node.' + name, style: {'border-color': c(name), 'background-color': c('fill-' + name), shape, 'border-style': line, 'border-width': 2},
  });
  return [
    {selector: 'node', style: {
      ...font, label: 'data(label)', 'text-wrap': 'wrap', 'text-valign': 'center', 'line-height': 1.2, 'min-zoomed-font-size': 5,
      width: size.width, height: size.height, shape: 'round-rectangle', 'border-width': 1, 'border-color': c('idle'),
      'background-color': c('fill-ok'), 'overlay-opacity': 0,
    }},
    {selector: 'node.dense', style: {'min-zoomed-font-size': 6}}, // from afar, it is too small to read
    {selector: 'node.network, node.wire', style: {width: size.header, 'background-color': c('raised'), 'border-color': c('wire'), 'font-weight': 600}},
    {selector: 'node.wire', style: {height: 22, width: 120, 'background-color': c('wire'), color: c('surface')}},
    {selector: 'node.more', style: {'border-style': 'double', 'border-width': 4}},
    state('stopped', 'round-rectangle', 'dotted'), state('unreachable', 'rectangle', 'dashed'),
    state('drifted', 'cut-rectangle', 'solid'), state('conflict', 'polygon', 'solid'),
    {selector: 'node.conflict', style: {'shape-polygon-points': [-.86, -1, .86, -1, 1, 0, .86, 1, -.86, 1, -1, 0]}},
    {selector: 'node.host', style: {
      shape: 'round-rectangle', 'background-color': c('surface'), 'border-width': 1.5, padding: 18, width: size.header, height: 12,
      'font-size': 15, 'font-weight': 600, 'text-valign': 'bottom', 'text-margin-y': 5, 'min-zoomed-font-size': 4,
    }},
    {selector: 'node.host.up', style: {'text-valign': 'top', 'text-margin-y': -5}},
    {selector: 'node.selected', style: {'border-color': c('accent'), 'border-width': 3.5, 'border-style': 'solid'}},
    {selector: 'edge', style: {
      ...font, 'font-size': 9, color: c('quiet'), label: 'data(label)', 'min-zoomed-font-size': 6, 'curve-style': 'straight', width: 'data(width)', 'line-color': c('idle'),
      'text-background-color': c('ground'), 'text-background-opacity': .9, 'text-background-padding': 1, 'overlay-opacity': 0,
    }},
    {selector: 'edge.drop, edge.branch', style: {'source-endpoint': 'data(from)', 'target-endpoint': 'data(to)'}},
    {selector: 'edge.branch', style: {'text-margin-y': -7, 'text-background-opacity': 0}},
    {selector: 'edge.drop', style: {'source-arrow-shape': 'circle', 'source-arrow-color': c('wire'), 'arrow-scale': .7}},
    {selector: 'edge.line', style: {width: 4, 'line-color': c('wire'), 'target-endpoint': 'data(to)'}},
    {selector: 'edge.stem', style: {width: 2, 'line-color': c('idle'), 'target-endpoint': 'data(to)'}},
    {selector: 'edge.stem, edge.turn', style: {
      'curve-style': 'segments',
      'segment-weights': 'data(weights)', 'segment-distances': 'data(distances)', 'edge-distances': 'node-position',
    }},
    {selector: 'edge.busy', style: {'line-color': c('traffic')}},
    {selector: 'edge.drops', style: {'line-color': c('drops'), color: c('drops'), 'font-weight': 600, 'z-index': 2}},
    {selector: 'edge.cut', style: {'line-style': 'dashed'}},
    {selector: '.faded', style: {opacity: .22}},
  ];
}
